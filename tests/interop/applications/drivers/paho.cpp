// Paho C++'s async_client.
#include <mqtt/async_client.h>

#include "protocol.h"

static mqtt::async_client *client;

static Bytes bytes_of(const std::string &text) { return {text.data(), (int)text.size()}; }
static std::string string_of(Bytes bytes) { return std::string(bytes.data, bytes.length); }

static void on_message(mqtt::const_message_ptr message) {
  auto property = [&](mqtt::property::code code) {
    auto &all = message->get_properties();
    return all.contains(code) ? mqtt::get<std::string>(all, code) : "";
  };
  report({message->get_topic().c_str(), message->get_qos(), message->is_retained(),
          bytes_of(message->get_payload()), bytes_of(property(mqtt::property::RESPONSE_TOPIC)),
          bytes_of(property(mqtt::property::CORRELATION_DATA))});
}

static void start() {
  client = new mqtt::async_client(app.url, app.id, mqtt::create_options(app.level));
  client->set_message_callback(on_message);
  client->set_connected_handler([](const std::string &) {
    for (char **filter = app.filters; *filter; filter++) client->subscribe(*filter, app.qos);
  });
  static mqtt::connect_options options("device", getenv("MQTT_PASSWORD"));
  options.set_mqtt_version(app.level);
  options.set_automatic_reconnect(true);
  if (app.level == 5) options.set_clean_start(!app.durable);
  else options.set_clean_session(!app.durable);
  if (app.level == 5 && app.durable) {
    options.set_properties({{mqtt::property::SESSION_EXPIRY_INTERVAL, 3600}});
  }
  if (app.tls) options.set_ssl(mqtt::ssl_options_builder().trust_store("ca.pem").finalize());
  if (app.will) options.set_will(mqtt::will_options(app.will, std::string("gone"), app.qos));
  client->connect(options)->wait();
}

static void publish(Message given) {
  mqtt::properties properties;
  if (given.response.length) properties.add({mqtt::property::RESPONSE_TOPIC, string_of(given.response)});
  if (given.correlation.length) {
    properties.add({mqtt::property::CORRELATION_DATA, string_of(given.correlation)});
  }
  auto message = mqtt::make_message(given.topic, string_of(given.payload), given.qos, false);
  message->set_properties(properties);
  client->publish(message);
}

static void stop() {
  if (client->is_connected()) client->disconnect()->wait();
  stopped();
}
