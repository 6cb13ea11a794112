import { readFileSync } from "node:fs";
import { library as mqtt, password, report, serve } from "./protocol.mjs";

await serve((id, { url, level, durable, qos, will, filters }) => {
  const client = mqtt.connect(url, {
    clientId: id,
    username: "device",
    password,
    ca: readFileSync("ca.pem"),
    protocolId: level === 3 ? "MQIsdp" : "MQTT",
    protocolVersion: level,
    clean: !durable,
    ...durable && level === 5 && { properties: { sessionExpiryInterval: 3600 } },
    ...will && { will: { topic: will, payload: "gone", qos } },
  });
  client.on("connect", () => client.subscribe(filters, { qos }));
  client.on("error", (error) => console.error(id, error.message));
  client.on("message", (_topic, _payload, packet) => {
    report(id, "-", { ...packet, ...packet.properties });
  });
  return {
    publish: (topic, payload, qos, properties) =>
      client.publish(topic, payload, { qos, properties }),
    stop: () => client.endAsync(!client.connected),
  };
});
