/**
 * A PostgreSQL provider beside the bare library, SQLite and RabbitMQ; a log of ten million records; the
 * manual's sizing table; and 200 gateways through a takeover. The server has its default settings. Contenders take turns.
 *
 *     make bench BENCHES=bench/postgresql.ts ARGS="--parts publish,sizing"
 */
import { parseArgs } from "node:util";
import * as amqp from "../tests/amqp/support/amqp_bytes.ts";
import { PostgresServer } from "../tests/interop/postgresql/support/server.ts";
import { openProvider } from "../tests/interop/postgresql/support/subject.ts";
import { freePort } from "../tests/support/ports.ts";
import { rabbitmq } from "../tests/support/rabbitmq.ts";
import { bare, repeated } from "./postgresql/bare.ts";
import { gateways } from "./postgresql/gateways.ts";
import { growth } from "./postgresql/growth.ts";
import { handOver } from "./postgresql/hand_over.ts";
import { sizing, SIZING_COLUMNS } from "./postgresql/sizing.ts";
import { AmqpLoad, publishes } from "./support/amqp_load.ts";
import { load, type Running, saguin } from "./support/brokers.ts";
import type { LoadResult } from "./support/load.ts";
import { median, table, whole } from "./support/measure.ts";

const { values: { smoke, parts } } = parseArgs({
  options: {
    parts: { type: "string", default: "publish,sizing,growth,gateways,hand-over" },
    smoke: { type: "boolean" },
  },
});
const [rounds, ms] = smoke ? [1, 150] : [3, 1_200];
const [CONNECTIONS, WINDOW] = [8, 64];

function mqtt(broker: Running, connections: number, window: number): Promise<LoadResult> {
  return load(broker, "load.ts", { connections, window, warmup: ms / 2, measure: ms });
}

/** Persistent messages into one durable queue, each window confirmed before the next. */
async function confirms(port: number, connections: number, window: number) {
  const each = await Promise.all(Array.from({ length: connections }, async () => {
    using client = await AmqpLoad.connect(port);
    await client.call(amqp.queueDeclare(1, "bench", { durable: true }), 50, 11);
    await client.call(amqp.confirmSelect(1), 85, 11);
    const burst = publishes("bench", window, true, 128);
    return await repeated(ms, async () => {
      const last = client.confirmed + window;
      await client.send(...burst);
      await client.until(() => client.confirmed >= last);
    });
  }));
  return { rate: window * each.reduce((sum, { rate }) => sum + rate, 0), p50: each[0].p50 };
}

async function publish(server: PostgresServer): Promise<void> {
  const [channels, port] = ["bench: {type: append}", freePort()];
  await using broker = await saguin("postgresql", { url: server.url, channels }).start();
  await using listener = await saguin("amqp", {
    url: server.url,
    providerKeys: "schema: amqp",
    broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
  }).start();
  await using file = await saguin("sqlite", { channels }).start();
  await using rabbit = smoke || !rabbitmq.installed ? undefined : await rabbitmq.start();
  await using tables = await openProvider(server);
  const session = await server.session(tables.schema);
  await session.set({ plan_cache_mode: "force_generic_plan" });
  const commits = async () => (await server.sql("saguin", "SELECT mark FROM saguin_owner"))[0][0];
  const groups: number[] = [];
  const contenders: Record<
    string,
    (connections: number, window: number) => Promise<{ rate: number; p50?: number }>
  > = {
    "postgresql, synced": async (...shape) => {
      const before = await commits();
      const result = await mqtt(broker, ...shape);
      groups.push(Math.round(result.acknowledged / (await commits() - before)));
      return result;
    },
    "the library alone, same groups": () => bare(session, groups.at(-1)!, ms),
    "sqlite, synced": (...shape) => mqtt(file, ...shape),
    [`postgresql, durable queue over ${listener.name}`]: (...shape) => confirms(port, ...shape),
    ...rabbit && { "rabbitmq, durable queue": (...shape) => confirms(rabbit.amqp, ...shape) },
  };
  const medians = async (figure: "rate" | "p50", connections: number, window: number) => {
    const runs = Object.values(contenders).map((run) => ({ run, figures: [] as number[] }));
    for (let round = 0; round < rounds; round++) {
      for (const { run, figures } of runs) figures.push((await run(connections, window))[figure]!);
    }
    return runs.map(({ figures }) => median(figures));
  };
  const [rates, lone] = [await medians("rate", CONNECTIONS, WINDOW), await medians("p50", 1, 1)];
  await session.end();
  console.log(
    table([
      `groups of ${groups[rounds - 1]}`,
      `${CONNECTIONS} x ${WINDOW}, a second`,
      "alone, p50 in us",
    ], [
      ...Object.keys(contenders).map((name, i) => [name, whole(rates[i]), whole(lone[i])]),
      ["broker / library", (rates[0] / rates[1]).toFixed(2), (lone[0] / lone[1]).toFixed(2)],
      ["target", "at least 0.70", "under 1.30"],
    ]),
  );
}

await using server = await PostgresServer.start(undefined, "");
console.log(`PostgreSQL ${await server.sql("public", "SHOW server_version")}\n`);
if (parts.includes("publish")) await publish(server);
// The sizing needs a replica and five brokers, which is too much for a smoke run.
if (parts.includes("sizing") && !smoke) {
  console.log(`\n${table(SIZING_COLUMNS, await sizing(4_000))}`);
}
if (parts.includes("hand-over")) {
  const rows = smoke ? await handOver(server, 100, 1) : await handOver(server, 10_000, 3);
  console.log(`\n${table(["planned hand-over", "ms"], rows)}`);
}
if (parts.includes("growth")) {
  const records = smoke ? 30_000 : 10_000_000;
  console.log(
    `\n${
      table(
        ["ms", whole(records / 10), whole(records), "ratio"],
        await growth(server, records, smoke ? 2 : 21),
      )
    }`,
  );
}
if (parts.includes("gateways")) {
  const fleet = smoke
    ? { processes: 1, bridgesEach: 20, records: 600 }
    : { processes: 4, bridgesEach: 50, records: 2_000 };
  console.log(`\n${table(["gateways through a takeover", ""], await gateways(server, fleet))}`);
}
