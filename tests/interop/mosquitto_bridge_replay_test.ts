/** mosquitto's bridge sends one SUBSCRIBE for each `topic` line, while the first one's records arrive. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { left, published, subscribed, takenAll } from "../support/clients.ts";
import { text } from "../support/house.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const STARTS = CAMPAIGN === 1 ? 4 : 20;
const TOPICS = Array.from({ length: 8 }, (_, line) => `events/line${line}`);
const VALUES = Array.from({ length: 50 }, (_, value) => `${value}`);

async function mosquitto(file: string, port: number, lines: readonly string[]) {
  const common = [`listener ${port} 127.0.0.1`, "allow_anonymous true", "user root"];
  const stored = ["persistence true", `persistence_file ${file}.db`];
  Deno.writeTextFileSync(file, [...common, ...stored, ...lines, ""].join("\n"));
  const child = new Deno.Command("/usr/sbin/mosquitto", {
    args: ["-c", file],
    stdout: "null",
    stderr: "null",
  }).spawn();
  const reader = await until(
    "mosquitto to listen",
    () =>
      WireClient.connected(port, { level: 4, clientId: "reader", cleanStart: false })
        .catch(() => undefined),
  );
  return {
    reader,
    async [Symbol.asyncDispose]() {
      reader.close();
      child.kill("SIGTERM");
      await child.status;
    },
  };
}

Deno.test(`D11.42 a mosquitto bridge with eight topic lines gets every stored record in ${STARTS} starts`, async () => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "events: {type: append}" })
  );
  using writer = await WireClient.connected(broker.port, { keepAlive: 0 });
  for (const topic of TOPICS) for (const value of VALUES) await published(writer, topic, value);
  for (let start = 0; start < STARTS; start++) {
    const [file, port] = [`${broker.directory}/office${start}.conf`, freePort()];
    {
      // The office's reader must have its session before the bridge brings the first record.
      await using before = await mosquitto(file, port, []);
      await subscribed(before.reader, "events/#");
      await left(before.reader);
    }
    await using office = await mosquitto(file, port, [
      `connection office${start}`,
      `address 127.0.0.1:${broker.port}`,
      `cleansession ${start % 2 === 1}`,
      `bridge_protocol_version ${start % 4 < 2 ? "mqttv311" : "mqttv31"}`,
      "notifications false",
      ...TOPICS.map((topic) => `topic ${topic} in 1`),
    ]);
    const got = await takenAll(office.reader, TOPICS.length * VALUES.length);
    for (const topic of TOPICS) {
      assert.deepEqual(got.filter((each) => each.topic === topic).map(text), VALUES, topic);
    }
  }
});
