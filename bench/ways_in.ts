/**
 * What the default costs each way in, at a small and a large size, beside `acknowledge: committed`:
 * the rate, and the flushes for each message. "8 x 64" is eight connections with 64 messages in
 * flight each. Each of `--flush-ms` gives a table in which every flush is that much longer.
 *
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/ways_in.ts --flush-ms 5 --only 'QoS 2|HTTP'
 *     SAGUIN_BIN=dist/.../saguin deno run -A bench/ways_in.ts --flush-ms 0 --postgresql
 */
import { parseArgs } from "node:util";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { FlushTrace } from "./support/flushes.ts";
import { alternating, median, table, whole } from "./support/measure.ts";
import { bridge, imported } from "./ways_in/backlogs.ts";
import { confirms, http, jobs, mqtt } from "./ways_in/clients.ts";
import { Site, type Storage, type Taken } from "./ways_in/site.ts";

const { values } = parseArgs({
  options: {
    "flush-ms": { type: "string", default: "0,5" },
    only: { type: "string", default: "" },
    postgresql: { type: "boolean", default: false },
    rounds: { type: "string", default: "3" },
    smoke: { type: "boolean", default: false },
  },
});
const [ROUNDS, RUN_MS] = values.smoke ? [1, 30] : [Number(values.rounds), 600];
const SIZES = values.smoke ? [10] : [1_000, 100_000];
const ADDED_MS = values.smoke ? [1] : values["flush-ms"].split(",").map(Number);

const CLIENTS = {
  "QoS 1, 1 x 1": mqtt(1, 1, 1),
  "QoS 1, 8 x 64": mqtt(1, 8, 64),
  "QoS 2, 1 x 1": mqtt(2, 1, 1),
  "QoS 2, 8 x 64": mqtt(2, 8, 64),
  "AMQP confirms, 1 x 1": confirms(1, 1),
  "AMQP confirms, 8 x 64": confirms(8, 64),
  "HTTP, 1 x 1": http(1),
  "HTTP, 64 x 1": http(64),
  "jobs, each awaited": jobs(1, 1, 1),
  "jobs, 1 worker": jobs(1, 1, 100),
  "jobs, 8 workers x 64": jobs(8, 64, 2_000),
};
const BACKLOGS = {
  "bridge out": bridge("out"),
  "bridge in": bridge("in"),
  "import into a table": imported("table"),
  "import into a channel": imported("channel"),
};

function chosen<Way>(ways: Record<string, Way>): [string, Way][] {
  return Object.entries(ways).filter(([name]) => new RegExp(values.only).test(name));
}

function row(name: string, results: Taken[][]): string[] {
  const [rates, flushes] = (["rate", "flushes"] as const).map((figure) =>
    results.map((runs) => median(runs.map((run) => run[figure])))
  );
  const ratio = (rates[0] / rates[1]).toFixed(2);
  return [name, ...rates.map(whole), ratio, ...flushes.map((each) => each.toPrecision(3))];
}

async function clientRows(storages: Storage[]): Promise<string[][]> {
  await using running = new AsyncDisposableStack();
  const sites: Site[] = [];
  for (const storage of storages) sites.push(running.use(await Site.start(storage)));
  const rows = [];
  for (const [name, way] of chosen(CLIENTS)) {
    // The runtime compiles the way's code during the first round.
    const results = await alternating(1 + ROUNDS, sites, (site) => way(site, RUN_MS));
    rows.push(row(name, results.map((runs) => runs.slice(1))));
  }
  return rows;
}

async function backlogRows(storages: Storage[]): Promise<string[][]> {
  const rows = [];
  for (const [name, way] of chosen(BACKLOGS)) {
    for (const records of SIZES) {
      const results = await alternating(1, storages, (storage) => way(storage, records));
      rows.push(row(`${name}, ${whole(records)}`, results));
    }
  }
  return rows;
}

for (const addedMs of ADDED_MS) {
  await using running = new AsyncDisposableStack();
  const storages: Storage[] = [];
  for (const acknowledge of [undefined, "committed"] as const) {
    const trace = running.use(new FlushTrace(addedMs));
    const server = values.postgresql
      ? running.use(await PostgresServer.start(undefined, "", trace.prefix))
      : undefined;
    storages.push({ acknowledge, trace, server });
  }
  const title = `${values.postgresql ? "PostgreSQL" : "SQLite"}, flushes + ${addedMs} ms`;
  console.log(
    table(
      [title, "a second", "committed", "ratio", "flushes a message", "committed"],
      [...await clientRows(storages), ...await backlogRows(storages)],
    ) + "\n",
  );
}
