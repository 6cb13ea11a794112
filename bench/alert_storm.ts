/**
 * What publishers wait when 5,000 devices fire an alert together, and then end it together.
 *
 *     deno run -A bench/alert_storm.ts --baseline ../release/bin/saguin
 */
import { parseArgs } from "node:util";
import { encodePublish, join } from "../tests/support/mqtt_bytes.ts";
import { sleep } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { plainSaguin } from "./support/brokers.ts";
import {
  alternating,
  median,
  table,
  threadMicros,
  whole,
  writtenBytes,
} from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    rounds: { type: "string", default: "15" },
    smoke: { type: "boolean", default: false },
  },
});
const DEVICES = values.smoke ? 100 : 5_000;
const IN_FLIGHT = 100;
/** Long enough for the last messages of the alerts, and for the tick that counts the others. */
const SETTLE_MS = values.smoke ? 0 : 1_200;

const options = {
  ingest: "routes: [{filter: doors/+, table: doors}]",
  alerts: "rules: {open: {table: doors, value: open, equals: true}}",
};

await using running = new AsyncDisposableStack();
const subjects = [];
for (const executable of values.baseline ? [undefined, values.baseline] : [undefined]) {
  const { pid, port } = running.use(await plainSaguin("storm", options, executable).start());
  subjects.push({ pid, client: running.use(await WireClient.connected(port)) });
}

async function setAll({ pid, client }, open: boolean) {
  const [micros, bytes, began] = [threadMicros(pid), writtenBytes(pid), performance.now()];
  let longestMs = 0;
  for (let first = 0; first < DEVICES; first += IN_FLIGHT) {
    const packets = Array.from({ length: IN_FLIGHT }, (_, n) => {
      const payload = JSON.stringify({ open });
      // Those with a message end last. Otherwise a tick would give their places to others, by chance.
      const topic = `doors/${open ? first + n : DEVICES - 1 - first - n}`;
      return encodePublish({ topic, payload, qos: 1, packetId: n + 1 });
    });
    const sentAt = performance.now();
    await client.send(join(...packets));
    for (const _ of packets) await client.expect("puback");
    longestMs = Math.max(longestMs, performance.now() - sentAt);
  }
  const ms = performance.now() - began;
  await sleep(SETTLE_MS);
  const [loop, workers] = threadMicros(pid).map((each, i) => (each - micros[i]) / 1_000);
  return {
    "ms until all are acknowledged": ms,
    "longest wait, ms": longestMs,
    "event loop, processor ms": loop,
    "storage, processor ms": workers,
    "KiB written": (writtenBytes(pid) - bytes) / 1_024,
  };
}

const results = await alternating(
  values.smoke ? 1 : Number(values.rounds),
  subjects,
  async (subject) => ({
    firing: await setAll(subject, true),
    ending: await setAll(subject, false),
  }),
);
const rows = Object.entries(results[0][0]).flatMap(([phase, figures]) =>
  Object.keys(figures).map((name) => {
    const [own, baseline] = results.map((runs) => median(runs.map((run) => run[phase][name])));
    const beside = baseline === undefined
      ? ["", ""]
      : [whole(baseline), (own / baseline).toFixed(2)];
    return [`${phase}: ${name}`, whole(own), ...beside];
  })
);
console.log(table([`${whole(DEVICES)} devices`, "saguin", "baseline", "ratio"], rows));
