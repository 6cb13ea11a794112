/** The executable with ingest tables and an operator who may act. */
import assert from "node:assert/strict";
import { hashPassword, writeHash } from "../../src/passwords/hash.ts";
import {
  type BrokerOptions,
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { basic } from "../support/http.ts";
import { ProcessRig, type Reading } from "../support/process_rig.ts";
import { until } from "../support/wait.ts";
import { openDatabase } from "../support/database.ts";

export type Row = Record<string, string | number | null>;
export type { Reading };

/** A route into `readings` for `plant/<site>/<device>`, with further keys. */
export function readings(keys = ""): string {
  return "routes:\n- {filter: plant/#, table: readings, levels: {site: 2, device: 3}, " +
    `columns: {ts: TIMESTAMP, value: REAL, note: TEXT}, ${keys}}`;
}

export class IngestPlant extends ProcessRig {
  static async start(
    config: BrokerOptions,
    database?: string,
    command?: (directory: string) => readonly string[],
  ): Promise<IngestPlant> {
    const [plant, place] = [new IngestPlant(), {
      ...temporaryPlace(),
      ...database && { database },
    }];
    const hash = writeHash(await hashPassword(new TextEncoder().encode("secret")));
    // `command` may run an earlier release, which does not know `all`.
    const scope = command === undefined ? "all" : "everything";
    Deno.writeTextFileSync(
      `${place.directory}/operators`,
      `operator:${hash}:${scope}\npanel:${hash}:/v1/operations/ingest/readings\n` +
        `viewer:${hash}:/v1/operations/messages\n`,
      { mode: 0o600 },
    );
    plant.broker = await BrokerProcess.start(plant.#text(config), place, command);
    return plant;
  }

  configure(config: BrokerOptions): void {
    this.broker.configure(this.#text(config));
  }

  #text(config: BrokerOptions): (place: Place) => string {
    return (place) =>
      configurationText(place, {
        ...config,
        broker: `operations: {actions: true, password_file: ${place.directory}/operators, ` +
          `listen: {tcp: {address: 127.0.0.1:${this.operationsPort}}}}`,
      });
  }

  async publish(all: readonly Reading[], retain = false): Promise<void> {
    assert.deepEqual((await this.offerAll(all, retain)).filter((code) => code !== 0), []);
  }

  async request(
    path: string,
    method = "GET",
    user = "operator",
  ): Promise<{ status: number; body: string }> {
    const { status, body } = await this.askOperations(path, {
      method,
      headers: basic(user, "secret"),
    });
    return { status, body };
  }

  async ask(query: string, table = "readings"): Promise<{ source: string; rows: Row[] }> {
    const { status, body } = await this.request(`ingest/${table}/${query}`);
    assert.equal(status, 200, `${query}: ${body}`);
    return JSON.parse(body);
  }

  sql(statement: string): Row[] {
    using database = openDatabase(this.broker.database);
    return database.prepare(statement).all().map((row) => ({ ...row }) as Row);
  }

  /** Rows of twelve devices, a second apart, written as another program would. */
  fill(rows: number): void {
    this.sql(
      `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${rows}) ` +
        "INSERT INTO readings (_topic, _received_at, doc) SELECT 'plant/a/d' || (i % 12), i, " +
        "json_object('ts', 1767225600 + i, 'value', nullif(i % 97, 0) / 2.0) FROM n",
    );
  }

  async rolledUp(): Promise<void> {
    const behind = "SELECT 1 FROM saguin_rollups WHERE up_to < (SELECT max(_id) FROM readings)";
    await until("the rollups", () => this.sql(behind).length === 0, undefined, 100);
  }
}
