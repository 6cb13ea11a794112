/**
 * Ingest tables whose columns an earlier release computed. As a program, this file lets a release
 * store the tables:
 *
 *     deno run -A tests/upgrade/columns.ts EXECUTABLE fixtures/stored/schema-21
 */
import { gunzipSync, gzipSync } from "node:zlib";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump } from "../interop/postgresql/support/stored.ts";
import {
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { WireClient } from "../support/wire.ts";

const PAYLOADS = [
  '{"name":2024.10,"v":1.5,"ts":2.41}',
  '{"name":52.31999969482422,"v":"2","ts":"2026-07-01T12:00:00+0200"}',
  '{"name":89000000001234567891,"v":1e999999,"ts":1782900000}',
];

/** The name and the value of each row after the upgrade. */
export const UPGRADED = [
  ["2024.10", 1.5],
  ["52.31999969482422", 2],
  ["89000000001234567891", null],
];
export const UPGRADED_TIMES = [null, 1_782_900_000_000, 1_782_900_000_000];

/** A view and an index that a user added. They depend on a column that the upgrade changes. */
const USERS_SQL = [
  "CREATE VIEW names AS SELECT name FROM things",
  "CREATE INDEX mine ON things (name, _id)",
];

/** Returns the routes. The first release, of schema 20, had no TIMESTAMP and no `unique`. */
export function routesOf(schema: number): string {
  const keys = schema > 20 ? "ts: TIMESTAMP}, unique: [name], index: [v" : "}, index: [name, v";
  return `routes: [{filter: a, table: things, columns: {name: TEXT, v: REAL, ${keys}]}]`;
}

export function fixture(folder: string, name: string): Uint8Array {
  const path = `../../fixtures/stored/${folder}/${name}.gz`;
  return gunzipSync(Deno.readFileSync(new URL(path, import.meta.url)));
}

if (import.meta.main) {
  const [release, folder] = Deno.args;
  const schema = Number(/schema-(\d+)/.exec(folder)![1]);
  const store = async (url?: string) => {
    const config = (place: Place) => configurationText(place, { ingest: routesOf(schema), url });
    const broker = await BrokerProcess.start(config, temporaryPlace(), () => [release]);
    using client = await WireClient.connected(broker.port);
    for (const payload of PAYLOADS) {
      await client.publish({ topic: "a", payload, qos: 1, packetId: 1 });
      await client.expectPuback(1);
    }
    await broker.stop();
    return broker;
  };
  await using onFile = await store();
  const file = openDatabase(onFile.database);
  file.exec(USERS_SQL.join(";"));
  file.close();
  Deno.writeFileSync(`${folder}/columns.db.gz`, gzipSync(Deno.readFileSync(onFile.database)));
  if (schema > 20) {
    await using server = await PostgresServer.start();
    await using _onServer = await store(server.url);
    for (const sql of USERS_SQL) await server.sql("saguin", sql);
    Deno.writeFileSync(`${folder}/columns.sql.gz`, gzipSync(await dump(server)));
  }
}
