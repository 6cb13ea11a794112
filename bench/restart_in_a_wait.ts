/**
 * A restart while a new channel's retained messages are kept for a day, beside a start of the same site
 * before it had that channel. A run fails if the restart with an `append` channel takes more than
 * 2.5 times the processor time. A `latest` channel has copied the messages, so its site has twice the data.
 *
 *   deno run -A bench/restart_in_a_wait.ts [--messages 100000] [--smoke]
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { subscribed } from "../tests/support/clients.ts";
import { WireClient } from "../tests/support/wire.ts";
import { median, processorSeconds, whole } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    messages: { type: "string", default: "100000" },
    smoke: { type: "boolean", default: false },
  },
});
const MOST = values.smoke ? 1_000 : Number(values.messages);
const RUNS = values.smoke ? 1 : 5;
const IN_FLIGHT = 100;

const site = (channels?: string) => (place) =>
  configurationText(place, { providerKeys: "page_size: 512", channels });

async function retain({ port }: BrokerProcess, messages: number): Promise<void> {
  using client = await WireClient.connected(port);
  for (let sent = 0; sent < messages;) {
    const count = Math.min(IN_FLIGHT, messages - sent);
    for (let packetId = 1; packetId <= count; packetId++) {
      const topic = `tag/${sent++}/value`;
      await client.publish({ topic, payload: "21", qos: 1, retain: true, packetId });
    }
    for (let i = 0; i < count; i++) assert.ok((await client.expect("puback")).reasonCode < 0x80);
  }
}

/** Returns the medians of the processor seconds and of the seconds until the broker answers. */
async function restarts(broker: BrokerProcess): Promise<number[]> {
  const runs = [];
  while (runs.length < RUNS) {
    await broker.stop();
    const began = performance.now();
    await broker.startAgain();
    runs.push([processorSeconds(broker.pid), (performance.now() - began) / 1_000]);
  }
  return [0, 1].map((column) => median(runs.map((run) => run[column])));
}

console.log("| Messages | Channel | Plain start | Restart | Ratio | Ratio by the clock |");
console.log("|--:|---|--:|--:|--:|--:|");
for (const messages of [Math.ceil(MOST / 10), MOST]) {
  for (const type of ["append", "latest"]) {
    await using broker = await BrokerProcess.start(site());
    await retain(broker, messages);
    const plain = await restarts(broker);
    broker.configure(site(`tag: {type: ${type}}`));
    // Copying the messages into a `latest` channel can take longer than the rig waits for a reload.
    broker.signal("SIGHUP");
    await broker.line(/msg="log level"/, 600_000);
    const waiting = await restarts(broker);
    const [ratio, byClock] = waiting.map((each, column) => each / plain[column]);
    const figures = [plain[0], waiting[0], ratio, byClock].map((each) => each.toFixed(2));
    console.log(`| ${whole(messages)} | \`${type}\` | ${figures.join(" | ")} |`);
    if (!values.smoke && type === "append" && ratio > 2.5) Deno.exitCode = 1;

    // The figures count only if the messages were kept.
    await broker.restart("stop", { text: site() });
    using client = await WireClient.connected(broker.port);
    await subscribed(client, "tag/0/value");
    await client.expectPublish("tag/0/value", "21");
  }
}
