/**
 * Measures the manual's sizing table: one broker, a pair, and front brokers that are bridged to a
 * pair. Every shape stores 128-byte QoS 1 publishes in one `append` channel on PostgreSQL.
 */
import assert from "node:assert/strict";
import { BridgeSite, rule, to } from "../../tests/bridge/sites.ts";
import { member, serving } from "../../tests/interop/postgresql/support/plant.ts";
import { PostgresServer } from "../../tests/interop/postgresql/support/server.ts";
import { until } from "../../tests/support/wait.ts";
import { load } from "../support/brokers.ts";
import type { LoadResult } from "../support/load.ts";
import { whole } from "../support/measure.ts";

export const SIZING_COLUMNS = ["shape", "stored a second", "lone PUBACK, ms", "broker memory, MiB"];

const FRONTS = 2;
const CONNECTIONS = 8;
const WINDOW = 64;
const PATIENCE_MS = 60_000;
const PLAIN = { channels: "log: {type: append}", ingest: undefined, logLevel: "warn" } as const;

function publish(port: number, connections: number, window: number, ms: number) {
  const options = { topic: `log/${port}`, connections, window, warmup: ms / 4, measure: ms };
  return load<LoadResult>({ name: "saguin", port }, "load.ts", options);
}

/**
 * Publishes at `ports` and returns the figures of one row. The rate counts until the last message
 * is in PostgreSQL, so it includes the time in which the bridges catch up.
 */
async function figures(server: PostgresServer, schema: string, ports: number[], ms: number) {
  const { p50 } = await publish(ports[0], 1, 1, ms / 4);
  const stored = async () =>
    (await server.sql(schema, "SELECT next FROM channels WHERE name = 'log'"))[0][0] - 1;
  const before = await stored();
  const results = await Promise.all(
    ports.map((port) => publish(port, CONNECTIONS / ports.length, WINDOW, ms)),
  );
  const ended = performance.now();
  const count = results.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  assert.ok(count > 0);
  await until("the bridges", async () => await stored() >= before + count, PATIENCE_MS, 50);
  const seconds = (1.25 * ms + performance.now() - ended) / 1000;
  return [whole(count / seconds), (p50! / 1000).toFixed(1)];
}

/** Returns the rows of the table. A pair has a synchronous replica of the database. */
export async function sizing(ms: number): Promise<string[][]> {
  await using server = await PostgresServer.start(undefined, "");
  const rows: string[][] = [];
  const memory = (broker: { residentBytes(): number }) => whole(broker.residentBytes() / 2 ** 20);
  const config = (schema: string) => ({
    ...PLAIN,
    url: server.url,
    providerKeys: `schema: ${schema}`,
  });
  {
    await using one = await member(config("one"));
    await serving(one);
    rows.push(["one broker", ...await figures(server, "one", [one.port], ms), memory(one)]);
  }
  await using _replica = await server.replica();
  await server.set("synchronous_standby_names", "*");
  await using active = await member({ ...config("pair"), acknowledge: "replicated" });
  await serving(active);
  await using _standby = await member({ ...config("pair"), acknowledge: "replicated" });
  rows.push(["a pair", ...await figures(server, "pair", [active.port], ms), memory(active)]);
  await using stack = new AsyncDisposableStack();
  const ports: number[] = [];
  for (let n = 0; n < FRONTS; n++) {
    const up = to(active, [rule("out", "log/#")], { client_id: `front-${n}` });
    const front = stack.use(await BridgeSite.start({ bridges: { up } }));
    await front.bridge();
    ports.push(front.port);
  }
  // Front brokers accept messages far faster than their bridges forward them, so this load is short.
  const bridged = await figures(server, "pair", ports, ms / 8);
  return [...rows, [`${FRONTS} front brokers and a pair`, ...bridged, memory(active)]];
}
