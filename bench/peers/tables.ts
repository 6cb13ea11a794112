/** What many tables cost. No peer has tables, so each figure stands beside a simpler saguin's. */
import { SavingSite } from "../../tests/operations/saved/site.ts";
import { sleep } from "../../tests/support/wait.ts";
import { WireClient } from "../../tests/support/wire.ts";
import { plainSaguin, type Running } from "../support/brokers.ts";
import { longestWait, SENSOR } from "../support/longest_wait.ts";
import { costOf, median, residentBytes } from "../support/measure.ts";
import { besideEach, type Comparison, type Plan } from "./report.ts";

export const HOUSE_MEMORY = "20 tables with rollups: MiB";

const TABLES = 20;

function routes(count: number, withRollups = true): string {
  const route = (i: number) =>
    `  - {filter: t/${i}/+, table: t${i}, columns: {temperature: REAL}, retention_period: 30d` +
    (withRollups
      ? `, rollups: [{table: t${i}_hourly, every: 1h, by: [_topic], values: [temperature]}]}`
      : "}");
  return ["routes:", ...Array.from({ length: count }, (_, i) => route(i))].join("\n");
}

/** The tables get ten readings a second in all, at QoS 1. */
export async function houseRows({ smoke }: Plan): Promise<Comparison[]> {
  const house = plainSaguin("saguin", { ingest: routes(TABLES) });
  // The first start with tables fills the runtime's code cache, and takes more memory for that.
  if (!smoke) await (await house.start())[Symbol.asyncDispose]();
  await using ours = await house.start();
  await using bare = await plainSaguin("saguin without rollups", { ingest: routes(TABLES, false) })
    .start();
  const brokers = [ours, bare];
  const costs = await Promise.all(brokers.map((broker) => readings(broker, smoke ? 2 : 300)));
  return [
    ...besideEach(
      "20 tables with rollups: processor µs a reading",
      brokers,
      costs.map(({ micros }) => micros),
    ),
    ...besideEach(HOUSE_MEMORY, brokers, brokers.map(({ pid }) => residentBytes(pid) / 2 ** 20)),
  ];
}

async function readings({ port, pid }: Running, count: number) {
  using device = await WireClient.connected(port, { level: 4, clientId: "device" });
  const send = async (count: number, pauseMs: number) => {
    for (let i = 0; i < count; i++) {
      const payload = JSON.stringify(SENSOR);
      await device.publish({ topic: `t/${i % TABLES}/a`, payload, qos: 1, packetId: 1 });
      await Promise.all([device.expect("puback"), sleep(pauseMs)]);
    }
  };
  await send(3 * count, 5);
  return await costOf(pid, count, () => send(count, 100));
}

export async function addedTableRows({ rounds, smoke }: Plan): Promise<Comparison[]> {
  const [many, one] = [await waitsWith(smoke ? 3 : 150, rounds), await waitsWith(1, rounds)];
  return ["a reload", "Save"].map((how, i) => ({
    what: `Longest PUBACK in ms while ${how} adds a table to 150`,
    ours: many[i],
    peer: "saguin that began with one table",
    theirs: one[i],
  }));
}

async function waitsWith(tables: number, rounds: number): Promise<number[]> {
  await using site = await SavingSite.start({});
  const write = (count: number) =>
    Deno.writeTextFileSync(site.file, `ingest:\n  ${routes(count)}\n`);
  await site.restart(() => write(tables));
  await site.publish("home/d1", SENSOR);
  // From here on, the client's publishes need the writer.
  await site.save("home/d1");
  using client = await WireClient.connected(site.broker.port, { clientId: "sensor" });
  const [reloads, saves]: number[][] = [[], []];
  for (let round = 0; round < rounds; round++) {
    const route = `    - {filter: added/${round}, table: added${round}}\n`;
    Deno.writeTextFileSync(site.file, route, { append: true });
    site.broker.signal("SIGHUP");
    reloads.push(await longestWait(client, site.broker.line(new RegExp(`table=added${round} `))));
    await site.publish(`room${round}/d1`, SENSOR);
    saves.push(await longestWait(client, site.save(`room${round}/d1`)));
  }
  return [reloads, saves].map(median);
}
