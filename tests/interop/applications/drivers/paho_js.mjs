import { library as Paho, password, report, serve } from "./protocol.mjs";

function message(destinationName, payload, qos) {
  return Object.assign(new Paho.Message(payload), { destinationName, qos });
}

await serve((id, { url, level, durable, qos, will, filters }) => {
  const client = new Paho.Client(url, id);
  client.onConnected = () => filters.forEach((filter) => client.subscribe(filter, { qos }));
  client.onConnectionLost = ({ errorMessage }) => console.error(id, errorMessage);
  client.onMessageArrived = ({ topic, qos, retained, payloadBytes }) =>
    report(id, "-", { topic, qos, retain: retained, payload: payloadBytes });
  client.connect({
    userName: "device",
    password,
    useSSL: url.startsWith("wss"),
    mqttVersion: level,
    cleanSession: !durable,
    reconnect: true,
    onFailure: client.onConnectionLost,
    ...will && { willMessage: message(will, "gone", qos) },
  });
  return {
    publish: (topic, payload, qos) => client.send(message(topic, new Uint8Array(payload), qos)),
    stop: () =>
      new Promise((resolve) => {
        if (!client.isConnected()) return resolve();
        client.onConnectionLost = resolve;
        client.disconnect();
      }),
  };
});
