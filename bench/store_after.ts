/**
 * Whether a durable subscriber sets the pace of busy publishers under `broker.session.store_after`.
 * Ratios are to the broker without the key, or to the executable of `--beside`.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/store_after.ts --rounds 5 --beside OLD/saguin
 */
import { parseArgs } from "node:util";
import { sleep } from "../tests/support/wait.ts";
import { type Contender, plainSaguin } from "./support/brokers.ts";
import { BenchClient } from "./support/client.ts";
import { alternating, median, table, whole } from "./support/measure.ts";
import { PublishRing } from "./support/packets.ts";
import { subscribe, type Subscriber } from "./support/subscriber.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    beside: { type: "string" },
    smoke: { type: "boolean", default: false },
  },
});
const rounds = values.smoke ? 1 : Number(values.rounds);
const seconds = values.smoke ? 0.2 : Number(values.seconds);
const PUBACK = 4;

interface Load {
  readonly connections: number;
  readonly window: number;
  readonly subscriber: Subscriber;
}

const QUICK: Subscriber = { name: "quick" };
const OTHERS: Subscriber[] = [
  { name: "without TCP_NODELAY", nagle: true },
  { name: "30 ms away", delayMs: 30 },
];
const LOADS: Load[] = [
  { connections: 8, window: 64, subscriber: QUICK },
  { connections: 1, window: 1_000, subscriber: QUICK },
  ...[QUICK, ...OTHERS].flatMap((subscriber) =>
    [1, 20].map((window) => ({ connections: 1, window, subscriber }))
  ),
  { connections: 1, window: 1, subscriber: { name: "200 ms away", delayMs: 200 } },
];

function titleOf({ connections, window, subscriber }: Load): string {
  return `${connections} x ${whole(window)} in flight, subscriber ${subscriber.name}`;
}

/** Keeps a window of publishes in flight, and adds the time that each took to `waits`. */
async function publish(port: number, name: string, window: number, waits: number[]) {
  const client = await BenchClient.open(port, { level: 4, clientId: name });
  const ring = new PublishRing(4, `site/${name}`, 2 * window, new Uint8Array(57));
  const sentAt = new Float64Array(window);
  let [sent, answered] = [0, 0];
  void client.run((first) => {
    if (first >> 4 === PUBACK) waits.push(performance.now() - sentAt[answered++ % window]);
  }, () => {
    const room = answered + window - sent;
    for (const now = performance.now(); sent < answered + window;) sentAt[sent++ % window] = now;
    return client.write(ring.take(room));
  });
  return client;
}

/** The first load lets the runtime compile its code. The measured one has new connections. */
async function measure(contender: Contender, { connections, window, subscriber }: Load) {
  await using broker = await contender.start();
  const waits: number[] = [];
  for (const length of [seconds / 2, seconds]) {
    const clients = [await subscribe(broker.port, subscriber)];
    waits.length = 0;
    for (let i = 0; i < connections; i++) {
      clients.push(await publish(broker.port, `device-${i}`, window, waits));
    }
    await sleep(length * 1_000);
    for (const client of clients) client.close();
    // A clean start discards what the session is still owed.
    (await BenchClient.open(broker.port, { level: 4, clientId: "app" })).close();
  }
  return { rate: waits.length / seconds, waitMs: median(waits) };
}

const contenders = [
  ...values.beside === undefined ? [] : [plainSaguin("beside", {}, values.beside)],
  plainSaguin("without the key", {}),
  plainSaguin("with the key", { session: "store_after: 50ms" }),
];
const loads = LOADS.filter((load) => titleOf(load).includes(values.only));
const rows: string[][] = [];
for (const load of values.smoke ? loads.slice(-1) : loads) {
  const results = await alternating(rounds, contenders, (each) => measure(each, load));
  const rates = results.map((runs) => median(runs.map(({ rate }) => rate)));
  const waits = results.map((runs) => median(runs.map(({ waitMs }) => waitMs)));
  const cells = rates.map((rate, i) =>
    `${whole(rate)} (${(rate / rates[0]).toFixed(2)}), ${waits[i].toFixed(2)} ms`
  );
  rows.push([titleOf(load), ...cells]);
}
const heads = ["Publishes a second (ratio), median PUBACK", ...contenders.map(({ name }) => name)];
console.log(table(heads, rows));
