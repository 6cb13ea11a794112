/**
 * How much memory and disk one large message or one backlog adds when many receivers wait for it.
 * The receivers are slow: all of them are receiving at the same time, and none acknowledges.
 * The last load creates offline sessions. After each load the broker is killed and started again.
 *
 *     deno run -A bench/copies.ts
 */
import { parseArgs } from "node:util";
import { MIB, peakMib } from "../tests/wire/memory/loads.ts";
import {
  backlog,
  FANOUT,
  firmware,
  type Load,
  NEW_CLIENT_IDS,
  OVER_TLS,
  OVER_WS,
  PERSISTENT_SESSION,
  startSite,
} from "../tests/wire/memory/many_receivers.ts";
import { processorSeconds, residentBytes, table, whole } from "./support/measure.ts";

const HELP = `bench/copies.ts [options]
  --executable FILE  another broker, such as a release
  --url URL          a PostgreSQL server in place of SQLite
  --only TEXT        only the loads whose name contains the text
  --memory SIZE      the value of broker.limits.memory, such as 450MiB
  --receivers N      the number of receivers, in place of the load's own number
  --smoke            one load with few receivers, to see that everything runs`;

const { values } = parseArgs({
  options: {
    executable: { type: "string" },
    only: { type: "string", default: "" },
    memory: { type: "string" },
    receivers: { type: "string" },
    url: { type: "string" },
    smoke: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help) {
  console.log(HELP);
  Deno.exit(0);
}

const MB = 1_000_000;

const LOADS = [
  firmware("retained, persistent sessions", "firmware", PERSISTENT_SESSION),
  firmware("retained, clean sessions", "firmware"),
  firmware("retained, over TLS", "firmware", {}, OVER_TLS),
  firmware("retained, over WebSocket", "firmware", {}, OVER_WS),
  firmware("latest channel", "state/firmware", PERSISTENT_SESSION),
  firmware("append channel", "events/firmware", PERSISTENT_SESSION),
  backlog("the same filter", () => ["events/#"]),
  backlog("other filters each", (n) => ["events/#", `commands/${n}`]),
  backlog("consumer groups", (n) => [`$share/g${n}/events/#`]),
  FANOUT,
  NEW_CLIENT_IDS,
];

function storedBytes(directory: string): number {
  return [...Deno.readDirSync(directory)]
    .reduce((sum, { name }) => sum + Deno.statSync(`${directory}/${name}`).size, 0);
}

async function measure(load: Load, index: number): Promise<string[]> {
  const { executable, memory, url } = values;
  await using site = await startSite({
    ...url && { url, providerKeys: `schema: copies_${Deno.pid}_${index}` },
    ...memory && { limits: `memory: ${memory}` },
  }, executable);
  const { broker } = site;
  const receivers = values.smoke ? 3 : Number(values.receivers ?? load.receivers);
  await load.prepare(site, receivers);
  const [before, stored] = [residentBytes(broker.pid), storedBytes(broker.directory)];
  let peak = before;
  const sample = () => peak = Math.max(peak, residentBytes(broker.pid));
  const timer = setInterval(sample, 20);
  await load.run(site, receivers).finally(() => clearInterval(timer));
  sample();
  const row = [
    load.name,
    whole(receivers),
    whole((peak - before) / MB),
    load.promised === undefined ? "" : `under ${load.promised}`,
    whole(peak / MB),
    url === undefined ? whole((storedBytes(broker.directory) - stored) / MB) : "",
  ];
  await broker.kill();
  await broker.startAgain();
  return [...row, whole(peakMib(broker.pid) * MIB / MB), processorSeconds(broker.pid).toFixed(1)];
}

const rows: string[][] = [];
for (
  const load of values.smoke
    ? LOADS.slice(0, 1)
    : LOADS.filter(({ name }) => name.includes(values.only))
) {
  console.error(`${load.name} ...`);
  rows.push(await measure(load, rows.length));
}
console.log(
  table([
    "load",
    "receivers",
    "MB added",
    "promised",
    "MB at most",
    "MB stored",
    "MB at the restart",
    "its CPU s",
  ], rows),
);
