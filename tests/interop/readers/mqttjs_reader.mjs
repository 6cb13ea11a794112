// Usage: LIBRARY PORT ID LEVEL awaited|pipelined TOPIC...
// A durable reader that calls subscribe() once for each topic, and prints what it gets.
import { createRequire } from "node:module";
import process from "node:process";

const [library, port, clientId, level, way, ...topics] = process.argv.slice(2);
const client = await createRequire(import.meta.url)(library).connectAsync(
  `mqtt://127.0.0.1:${port}`,
  {
    clientId,
    clean: false,
    protocolVersion: Number(level),
    ...level === "5" && { properties: { sessionExpiryInterval: 3600 } },
  },
);
client.on("message", (topic, payload) => console.log(`${clientId} ${topic} ${payload}`));
for (const topic of topics) {
  const answer = client.subscribeAsync(topic, { qos: 1 });
  if (way === "awaited") await answer;
}
