// The lines of ../driver.ts, for the drivers in JavaScript.
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";

export const library = createRequire(import.meta.url)(process.argv[2]);
export const password = process.env.MQTT_PASSWORD;

const SCHEMES = { tcp: "mqtt", tls: "mqtts", ws: "ws", wss: "wss" };
const hex = (bytes) => bytes?.length ? Buffer.from(bytes).toString("hex") : "-";

export function report(id, input, { topic, qos, retain, payload, responseTopic, correlationData }) {
  const rest = `${hex(payload)} ${responseTopic ?? "-"} ${hex(correlationData)}`;
  process.stdout.write(`message ${id} ${input} ${topic} ${qos} ${+retain} ${rest}\n`);
}

/** Obeys the commands. `start` returns an object with the methods `publish` and `stop`. */
export async function serve(start) {
  const applications = new Map();
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, id, ...words] = line.split(" ").map((word) => word === "-" ? undefined : word);
    if (command === "start") {
      const [transport, port, level, durable, qos, will, ...filters] = words;
      const url = transport === "unix"
        ? `mqtt+unix://${process.cwd()}/${port}.sock`
        : `${SCHEMES[transport]}://127.0.0.1:${port}/`;
      const settings = { url, level: +level, durable: durable === "1", qos: +qos, will, filters };
      applications.set(id, start(id, settings));
    } else if (command === "publish") {
      const [qos, topic, payload = "", responseTopic, correlationData] = words;
      applications.get(id).publish(topic, Buffer.from(payload, "hex"), +qos, {
        ...responseTopic && { responseTopic },
        ...correlationData && { correlationData: Buffer.from(correlationData, "hex") },
      });
    } else {
      applications.get(id).stop().then(() => process.stdout.write(`stopped ${id}\n`));
    }
  }
  process.exit();
}
