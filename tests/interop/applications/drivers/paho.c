// Paho C's asynchronous client, as in its own paho_c_sub.
#include <MQTTAsync.h>

#include "protocol.h"

static MQTTAsync client;

static Bytes property(MQTTAsync_message *message, enum MQTTPropertyCodes code) {
  MQTTProperty *found = MQTTProperties_getProperty(&message->properties, code);
  return found ? (Bytes){found->value.data.data, found->value.data.len} : text(NULL);
}

static void add_property(MQTTAsync_message *message, enum MQTTPropertyCodes code, Bytes bytes) {
  MQTTProperty added = {.identifier = code, .value.data = {bytes.length, (char *)bytes.data}};
  if (bytes.length) CHECK(MQTTProperties_add(&message->properties, &added));
}

static int on_message(void *context, char *topic, int length, MQTTAsync_message *message) {
  report((Message){topic, message->qos, message->retained, {message->payload, message->payloadlen},
                   property(message, MQTTPROPERTY_CODE_RESPONSE_TOPIC),
                   property(message, MQTTPROPERTY_CODE_CORRELATION_DATA)});
  MQTTAsync_freeMessage(&message);
  MQTTAsync_free(topic);
  return 1;
}

static void on_connected(void *context, char *cause) {
  for (char **filter = app.filters; *filter; filter++) {
    CHECK(MQTTAsync_subscribe(client, *filter, app.qos, NULL));
  }
}

static void on_lost(void *context, char *cause) { fputs("the connection is lost\n", stderr); }

static void start(void) {
  MQTTAsync_createOptions create = MQTTAsync_createOptions_initializer;
  create.MQTTVersion = app.level;
  CHECK(MQTTAsync_createWithOptions(&client, app.url, app.id, MQTTCLIENT_PERSISTENCE_NONE, NULL, &create));
  CHECK(MQTTAsync_setCallbacks(client, NULL, on_lost, on_message, NULL));
  CHECK(MQTTAsync_setConnected(client, NULL, on_connected));

  MQTTAsync_connectOptions options = MQTTAsync_connectOptions_initializer;
  options.MQTTVersion = app.level;
  options.username = "device";
  options.password = getenv("MQTT_PASSWORD");
  options.automaticReconnect = 1;
  options.cleansession = app.level < 5 && !app.durable;
  options.cleanstart = app.level == 5 && !app.durable;
  MQTTProperties properties = MQTTProperties_initializer;
  MQTTProperty expiry = {.identifier = MQTTPROPERTY_CODE_SESSION_EXPIRY_INTERVAL, .value.integer4 = 3600};
  CHECK(MQTTProperties_add(&properties, &expiry));
  if (app.level == 5 && app.durable) options.connectProperties = &properties;
  MQTTAsync_SSLOptions tls = MQTTAsync_SSLOptions_initializer;
  tls.trustStore = "ca.pem";
  if (app.tls) options.ssl = &tls;
  MQTTAsync_willOptions will = MQTTAsync_willOptions_initializer;
  will.topicName = app.will;
  will.message = "gone";
  will.qos = app.qos;
  if (app.will) options.will = &will;
  CHECK(MQTTAsync_connect(client, &options));
}

static void publish(Message given) {
  MQTTAsync_message message = MQTTAsync_message_initializer;
  message.payload = (char *)given.payload.data;
  message.payloadlen = given.payload.length;
  message.qos = given.qos;
  add_property(&message, MQTTPROPERTY_CODE_RESPONSE_TOPIC, given.response);
  add_property(&message, MQTTPROPERTY_CODE_CORRELATION_DATA, given.correlation);
  MQTTAsync_responseOptions response = MQTTAsync_responseOptions_initializer;
  CHECK(MQTTAsync_sendMessage(client, given.topic, &message, &response));
}

static void on_disconnected(void *context, MQTTAsync_successData *data) { stopped(); }

static void stop(void) {
  MQTTAsync_disconnectOptions options = MQTTAsync_disconnectOptions_initializer;
  options.onSuccess = on_disconnected;
  if (MQTTAsync_disconnect(client, &options) == MQTTASYNC_DISCONNECTED) stopped();
}
