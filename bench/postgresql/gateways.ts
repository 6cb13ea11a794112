/**
 * Gateways send their backlogs to one centre on PostgreSQL. In the middle, the centre is killed and
 * its standby takes over.
 *
 * A few gateway processes have many bridges each. Every bridge has its own connection, session and
 * topics at the centre. A proxy in this process stands for the load balancer in front of the centre.
 */
import assert from "node:assert/strict";
import type { BridgeReport } from "../../src/bridge/report.ts";
import { BadLink } from "../../tests/bridge/peers.ts";
import { BridgeSite, CHANNELS, numbered, publish, rule } from "../../tests/bridge/sites.ts";
import { member, serving } from "../../tests/interop/postgresql/support/plant.ts";
import type { PostgresServer } from "../../tests/interop/postgresql/support/server.ts";
import { until } from "../../tests/support/wait.ts";
import { whole } from "../support/measure.ts";
import { readings } from "../support/readings.ts";

export interface Fleet {
  readonly processes: number;
  readonly bridgesEach: number;
  /** The number of records in the backlog of each bridge. */
  readonly records: number;
}

const SCHEMA = "centre";
const TOPICS = 8;
const PATIENCE_MS = 600_000;
const POLL_MS = 50;

const COUNT = `SELECT coalesce(max("offset"), 0) FROM records WHERE channel = 'log'`;
/** Counts the different records, all records, and the records that first arrived out of order. */
const AUDIT = `
  WITH firsts AS (
    SELECT topic, (convert_from(payload, 'UTF8')::json ->> 'ts')::bigint AS ts,
      min("offset") AS first, count(*) AS copies
    FROM records WHERE channel = 'log' GROUP BY 1, 2
  ), ordered AS (
    SELECT copies, ts < lag(ts) OVER (PARTITION BY topic ORDER BY first) AS late FROM firsts
  )
  SELECT count(*)::int, sum(copies)::int, (count(*) FILTER (WHERE late))::int FROM ordered`;

function startGateway(link: BadLink, number: number, bridges: number): Promise<BridgeSite> {
  const names = numbered(bridges, (n) => `gateway-${number}-${n}`);
  const bridgeOf = (name: string) => ({
    peer: `tcp://127.0.0.1:${link.port}`,
    client_id: name,
    retry_max: "1s",
    topics: [
      rule("out", "log/#", { topic: `log/${name}/$#` }),
      rule("out", "state/own/#", { topic: `state/${name}/$#` }),
    ],
  });
  return BridgeSite.start({
    bridges: Object.fromEntries(names.map((name) => [name, bridgeOf(name)])),
  });
}

async function isDrained(gateway: BridgeSite): Promise<boolean> {
  const all: BridgeReport[] = JSON.parse(await gateway.get("/v1/operations/bridges")).bridges;
  return all.every((each) => each.connected && !each.healing && each.lag_records === 0);
}

/** Runs the takeover and returns the rows of its table. Throws if a record or a value is lost. */
export async function gateways(server: PostgresServer, fleet: Fleet): Promise<string[][]> {
  const keys = {
    url: server.url,
    providerKeys: `schema: ${SCHEMA}`,
    channels: CHANNELS,
    ingest: undefined,
  };
  await using owner = await member(keys);
  await serving(owner);
  await using standby = await member(keys);
  const centre = { port: owner.port };
  using link = new BadLink(centre);
  link.open = false;

  await using stack = new AsyncDisposableStack();
  const sites: BridgeSite[] = [];
  for (let number = 0; number < fleet.processes; number++) {
    sites.push(stack.use(await startGateway(link, number, fleet.bridgesEach)));
  }
  const backlog = [...readings().take(fleet.records)]
    .map(({ payload }, n) => `log/boiler${n % TOPICS}=${payload}`);
  const values = numbered(TOPICS, (n) => `state/own/boiler${n}=on`);
  await Promise.all(sites.map((site) => publish(site, ...values, ...backlog)));

  const connections = fleet.processes * fleet.bridgesEach;
  const total = connections * fleet.records;
  const stored = async () => Number((await server.sql(SCHEMA, COUNT))[0][0]);
  /** Waits until the centre has `count` records, and returns the time and the actual count. */
  const reached = async (count: number) => {
    const enough = () => stored().then((records) => records >= count && { records });
    const { records } = await until(`${count} records`, enough, PATIENCE_MS, POLL_MS);
    return { records, ms: performance.now() };
  };
  link.open = true;
  const first = await reached(1);
  const middle = await reached(total / 2);
  await owner.kill();
  centre.port = standby.port;
  const atKill = await stored();
  const resumed = await reached(Math.min(total, atKill + 1));
  const last = await reached(total);
  for (const site of sites) {
    await until(
      "an empty backlog",
      () => isDrained(site),
      PATIENCE_MS,
      200,
    );
  }

  const [[different, copies, late]] = await server.sql(SCHEMA, AUDIT);
  const [[current]] = await server.sql(
    SCHEMA,
    "SELECT count(*)::int FROM latest_values WHERE channel = 'state'",
  );
  assert.deepEqual(
    { different, late, current },
    { different: total, late: 0, current: connections * TOPICS },
  );
  const rate = (from: typeof first, to: typeof first) =>
    whole((to.records - from.records) / (to.ms - from.ms) * 1_000);
  return [
    ["connections", whole(connections)],
    ["records", whole(total)],
    ["stored at the kill", whole(atKill)],
    ["records a second before the kill", rate(first, middle)],
    ["ms from the kill to the next stored record", whole(resumed.ms - middle.ms)],
    ["records a second after the takeover", rate(resumed, last)],
    ["records a second, with the takeover", rate(first, last)],
    ["lost", whole(total - different)],
    ["stored twice", whole(copies - different)],
    ["out of order", whole(late)],
  ];
}
