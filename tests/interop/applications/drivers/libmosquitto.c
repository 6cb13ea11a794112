// libmosquitto with its own network thread, which also reconnects.
#include <mosquitto.h>
#include <mqtt_protocol.h>

#include "protocol.h"

static struct mosquitto *client;

static void on_connect(struct mosquitto *client, void *context, int refusal) {
  CHECK(refusal);
  CHECK(mosquitto_subscribe_multiple(client, NULL, app.filter_count, app.filters, app.qos, 0, NULL));
}

static void on_disconnect(struct mosquitto *client, void *context, int reason) { CHECK(reason); }

static void on_message(struct mosquitto *client, void *context, const struct mosquitto_message *message,
                       const mosquitto_property *properties) {
  char *response = NULL;
  void *correlation = NULL;
  uint16_t length = 0;
  mosquitto_property_read_string(properties, MQTT_PROP_RESPONSE_TOPIC, &response, false);
  mosquitto_property_read_binary(properties, MQTT_PROP_CORRELATION_DATA, &correlation, &length, false);
  report((Message){message->topic, message->qos, message->retain, {message->payload, message->payloadlen},
                   text(response), {correlation, length}});
  free(response);
  free(correlation);
}

static void start(void) {
  CHECK(mosquitto_lib_init());
  client = mosquitto_new(app.id, !app.durable, NULL);
  CHECK(mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, app.level));
  CHECK(mosquitto_username_pw_set(client, "device", getenv("MQTT_PASSWORD")));
  if (app.tls) CHECK(mosquitto_tls_set(client, "ca.pem", NULL, NULL, NULL, NULL));
  if (app.will) CHECK(mosquitto_will_set(client, app.will, 4, "gone", app.qos, false));
  mosquitto_connect_callback_set(client, on_connect);
  mosquitto_disconnect_callback_set(client, on_disconnect);
  mosquitto_message_v5_callback_set(client, on_message);
  mosquitto_property *properties = NULL;
  if (app.level == 5 && app.durable) {
    CHECK(mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL, 3600));
  }
  char host[32] = "127.0.0.1";
  bool local = !strcmp(app.transport, "unix");
  if (local) sprintf(host, "%d.sock", app.port);
  CHECK(mosquitto_connect_bind_v5(client, host, local ? 0 : app.port, 60, NULL, properties));
  CHECK(mosquitto_loop_start(client));
}

static void publish(Message message) {
  mosquitto_property *properties = NULL;
  if (message.response.length) {
    CHECK(mosquitto_property_add_string(&properties, MQTT_PROP_RESPONSE_TOPIC, message.response.data));
  }
  if (message.correlation.length) {
    CHECK(mosquitto_property_add_binary(&properties, MQTT_PROP_CORRELATION_DATA, message.correlation.data,
                                        message.correlation.length));
  }
  CHECK(mosquitto_publish_v5(client, NULL, message.topic, message.payload.length, message.payload.data,
                             message.qos, false, properties));
  mosquitto_property_free_all(&properties);
}

static void stop(void) {
  if (mosquitto_disconnect(client) == MOSQ_ERR_SUCCESS) CHECK(mosquitto_loop_stop(client, false));
  stopped();
}
