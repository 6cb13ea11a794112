/**
 * What a gateway's ordinary load costs with default settings: processor time, delay, bytes written
 * and memory. The floor (support/floor.ts) and mosquitto get the same load in the same run.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/ordinary_day.ts --rates 50 --only ordinary,floor
 */
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { temporaryPlace } from "../tests/support/broker_process.ts";
import { sleep } from "../tests/support/wait.ts";
import {
  type Contender,
  mosquitto,
  plainSaguin,
  type Running,
  saguin,
  start,
} from "./support/brokers.ts";
import { Fleet } from "./support/fleet.ts";
import {
  median,
  residentBytes,
  table,
  threadMicros,
  whole,
  writtenBytes,
} from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    rates: { type: "string", default: "1,50,1000" },
    seconds: { type: "string", default: "30" },
    only: { type: "string" },
    beside: { type: "string" },
    "page-size": { type: "string" },
    smoke: { type: "boolean", default: false },
  },
});
const pageSize = values["page-size"];
const rates = values.smoke ? [50] : values.rates.split(",").map(Number);
const seconds = values.smoke ? 0.2 : Number(values.seconds);
const only = values.smoke ? ["ordinary", "floor"] : values.only?.split(",");
/** The runtime compiles hot code during the first minute of a day, so the bench skips that minute. */
const WARM_UP_READINGS = values.smoke ? 10 : 3_000;
/** Below this rate the brokers hardly use the machine, so they are measured at the same time. */
const TOGETHER_BELOW = 100;

const floor: Contender = {
  name: "floor",
  async start() {
    const { port, database, directory } = temporaryPlace();
    const script = fileURLToPath(new URL("support/floor.ts", import.meta.url));
    const run = ["run", "--quiet", "--no-config", "--allow-all", script];
    const args = [...run, `${port}`, database, pageSize ?? "512"];
    const server = await start("floor", port, Deno.execPath(), args);
    return {
      ...server,
      async [Symbol.asyncDispose]() {
        await server[Symbol.asyncDispose]();
        await Deno.remove(directory, { recursive: true });
      },
    };
  },
};

const plain = { providerKeys: pageSize && `page_size: ${pageSize}` };
const TABLE = "routes: [{filter: site/#, table: readings, columns: {value: REAL, unit: TEXT}}]";
/** Nothing is stored for it, so it is the least that `store_after` could cost. */
const CLEAN = "clean subscriber";
const contenders = [
  plainSaguin("ordinary", plain),
  plainSaguin("store_after", { ...plain, session: "store_after: 50ms" }),
  plainSaguin(CLEAN, plain),
  plainSaguin("append", { ...plain, channels: "site: {type: append, filter: site/#}" }),
  plainSaguin("latest", { ...plain, channels: "site: {type: latest, filter: site/#}" }),
  plainSaguin("table", { ...plain, ingest: TABLE }),
  saguin("ordinary with file_path", { limits: undefined }),
  floor,
  mosquitto,
].filter(({ name }) => only?.includes(name) ?? true);
if (values.beside !== undefined) contenders.push(plainSaguin("beside", plain, values.beside));

/** The targets hold for an ordinary topic at this rate. */
const TARGET_RATE = 50;

interface Subject {
  readonly broker: Running;
  readonly fleet: Fleet;
  readonly idleBytes: number;
}

async function measure({ broker: { pid }, fleet }: Subject, rate: number) {
  const count = Math.ceil(rate * (rate < TOGETHER_BELOW ? seconds : seconds / 6));
  const [micros, written] = [threadMicros(pid), writtenBytes(pid)];
  fleet.delays.length = 0;
  await fleet.publish(count, rate);
  const threads = threadMicros(pid).map((after, i) => (after - micros[i]) / count);
  return {
    threads,
    micros: threads.reduce((sum, each) => sum + each),
    delay: median(fleet.delays),
    bytes: (writtenBytes(pid) - written) / count,
    resident: residentBytes(pid),
  };
}

type Result = Awaited<ReturnType<typeof measure>>;

function targetsTable(ours: Result, floor: Result): string {
  const row = (what: string, of: (result: Result) => number, target = "", most?: number) => {
    const show = (value: number) => value < 20 ? value.toFixed(2) : whole(value);
    const reached = most === undefined ? "" : of(ours) <= most ? "yes" : "no";
    return [
      what,
      show(of(ours)),
      show(of(floor)),
      (of(ours) / of(floor)).toFixed(2),
      target,
      reached,
    ];
  };
  return table(
    [`${TARGET_RATE} a second`, "saguin", "floor", "ratio", "target", "reached"],
    [
      row("processor µs a message", ({ micros }) => micros, "1.6 times", 1.6 * floor.micros),
      row("of which on the event loop", ({ threads }) => threads[0]),
      row("publish to delivery, ms", ({ delay }) => delay, "1.25 times", 1.25 * floor.delay),
      row("bytes written", ({ bytes }) => bytes, "no growth"),
      row("resident MiB", ({ resident }) => resident / 2 ** 20, "100", 100),
    ],
  );
}

// The first start of an executable fills the runtime's code cache, and takes more memory for that.
if (!values.smoke) await (await contenders[0].start())[Symbol.asyncDispose]();

await using running = new AsyncDisposableStack();
const subjects: Subject[] = [];
for (const contender of contenders) {
  const broker = running.use(await contender.start());
  const idleBytes = residentBytes(broker.pid);
  const fleet = running.use(await Fleet.connect(broker.port, undefined, broker.name !== CLEAN));
  subjects.push({ broker, idleBytes, fleet });
}
await Promise.all(subjects.map(({ fleet }) => fleet.publish(WARM_UP_READINGS, 200)));

const rows: string[][] = [];
let targets: string | undefined;
for (const rate of rates) {
  const results: Result[] = [];
  if (rate < TOGETHER_BELOW) {
    const staggered = subjects.map(async (subject, i) => {
      await sleep(i * 1000 / rate / subjects.length);
      return await measure(subject, rate);
    });
    results.push(...await Promise.all(staggered));
  } else for (const subject of subjects) results.push(await measure(subject, rate));
  const resultOf = (name: string): Result | undefined =>
    results[subjects.findIndex(({ broker }) => broker.name === name)];
  const [ordinary, base] = [resultOf("ordinary"), resultOf("floor")];
  if (rate === TARGET_RATE && ordinary && base) targets = targetsTable(ordinary, base);
  const times = (value: number, of?: number) =>
    of === undefined ? "" : ` (${(value / of).toFixed(2)})`;
  for (const [i, { threads, micros, delay, bytes, resident }] of results.entries()) {
    rows.push([
      `${subjects[i].broker.name}, ${whole(rate)} a second`,
      whole(micros) + times(micros, base?.micros),
      threads.map(whole).join(" + "),
      delay.toFixed(2) + times(delay, base?.delay),
      whole(bytes),
      (bytes * rate * 86_400 / 1e9).toFixed(1),
      `${subjects[i].idleBytes >> 20} / ${resident >> 20}`,
    ]);
  }
}
console.log(table([
  "Load",
  "µs a message (x floor)",
  "loop + workers + runtime",
  "Median ms (x floor)",
  "Bytes a message",
  "GB a day",
  "MiB idle / loaded",
], rows));
if (targets !== undefined) console.log(`\n${targets}`);
