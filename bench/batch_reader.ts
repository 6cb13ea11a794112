/**
 * A reader that acknowledges as Telegraf does, after 1,000 messages or ten seconds, and a publisher of
 * 2,000 messages of 100 bytes a second. A run fails if a message is missing, or if the reader is more
 * than two batches behind at the end.
 *
 *   deno run -A bench/batch_reader.ts [--smoke]
 */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../tests/support/broker_process.ts";
import { subscribed } from "../tests/support/clients.ts";
import { acknowledge, publishNumbered } from "../tests/support/numbered.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";

const SMOKE = Deno.args.includes("--smoke");
const RATE = 2_000;
const MESSAGES = RATE * (SMOKE ? 3 : 30);
const BATCH = 1_000;
const FLUSH_MS = SMOKE ? 2_000 : 10_000;
const STEP = 100;

/** Returns the rate that was reached. */
async function publish(writer: WireClient, topic: string): Promise<number> {
  const began = performance.now();
  for (let sent = 0; sent < MESSAGES; sent += STEP) {
    await publishNumbered(writer, topic, STEP, 100, sent);
    await sleep(Math.max(0, began + 1_000 * (sent + STEP) / RATE - performance.now()));
  }
  return 1_000 * MESSAGES / (performance.now() - began);
}

interface Progress {
  received: number;
  /** After the measurement, the reader acknowledges the rest at once. */
  hurries: boolean;
}

async function read(reader: WireClient, progress: Progress): Promise<void> {
  const decoder = new TextDecoder();
  const open = [];
  const flush = () => acknowledge(reader, open.splice(0));
  const timer = setInterval(flush, FLUSH_MS);
  while (progress.received < MESSAGES) {
    for (const packet of await reader.some()) {
      assert.equal(Number(decoder.decode(packet.payload)), progress.received++);
      if (open.push(packet) >= BATCH || progress.hurries) await flush();
    }
  }
  clearInterval(timer);
}

console.log("| Topic | Published a second | Messages behind at the end |\n|---|--:|--:|");
for (const [name, topic] of [["ordinary", "readings/a"], ["in an `append` channel", "log/a"]]) {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: "log: {type: append}" })
  );
  const telegraf = { clientId: "telegraf", level: 4, cleanStart: false, keepAlive: 60 };
  using reader = await WireClient.connected(broker.port, telegraf);
  using writer = await WireClient.connected(broker.port);
  await subscribed(reader, topic);
  const progress = { received: 0, hurries: false };
  const reading = read(reader, progress);
  const rate = await publish(writer, topic);
  const behind = MESSAGES - progress.received;
  console.log(`| ${name} | ${Math.round(rate)} | ${behind} |`);
  if (!SMOKE && behind > 2 * BATCH) Deno.exitCode = 1;
  progress.hurries = true;
  await reading;
}
