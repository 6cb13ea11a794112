/** A broker process whose page can save, on SQLite or on a PostgreSQL server. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { PageRequests } from "./page_requests.ts";

export class SavingSite extends PageRequests {
  broker: BrokerProcess;
  url: string;
  #server;
  #schema;

  static async start({ server, command, ...options } = {}) {
    const port = freePort();
    const site = new SavingSite(port);
    site.url = `http://127.0.0.1:${port}/`;
    site.#server = server;
    site.#schema = server?.schema();
    const text = (place) => {
      Deno.writeTextFileSync(
        `${place.directory}/operators`,
        `operator:${cheapHash("secret")}:everything\n`,
      );
      return configurationText(place, {
        ...server && { url: server.url, providerKeys: `schema: ${site.#schema}` },
        broker: "operations: {actions: true, password_file: operators, edits_file: edits.yaml, " +
          `listen: {tcp: {address: 127.0.0.1:${port}}}}`,
        ...options,
      });
    };
    site.broker = await BrokerProcess.start(text, undefined, command && (() => command));
    return site;
  }

  get file() {
    return `${this.broker.directory}/edits.yaml`;
  }

  async publish(topic, payload) {
    using client = await WireClient.connected(this.broker.port, { clientId: "device" });
    const text = typeof payload === "string" ? payload : JSON.stringify(payload);
    await client.publish({ topic, payload: text, qos: 1, packetId: 1 });
    assert.ok((await client.expect("puback")).reasonCode < 0x80);
  }

  async restart(meanwhile = () => {}) {
    await this.broker.stop();
    await meanwhile();
    await this.broker.startAgain();
  }

  /** Returns the first column of the rows. */
  async sql(statement) {
    if (this.#server) {
      return [...await this.#server.sql(this.#schema, statement)].map(([cell]) => cell);
    }
    using database = openDatabase(this.broker.place.database);
    return database.prepare(statement).all().map((row) => Object.values(row)[0]);
  }

  #onServer(program, ...words) {
    const { port } = this.#server;
    return this.#server.run(
      program,
      "-h127.0.0.1",
      `-p${port}`,
      "-Upostgres",
      ...words,
      "postgres",
    );
  }

  async #saguin(...words) {
    const { code, stdout, stderr } = await runToEnd(words);
    assert.equal(code, 0, stdout + stderr);
  }

  async backUp() {
    if (this.#server) return await this.#onServer("pg_dump", `-n${this.#schema}`, "-fbackup.sql");
    const { database, directory } = this.broker.place;
    rmSync(`${directory}/backup.db`, { force: true });
    await this.#saguin("--backup", database, `${directory}/backup.db`);
  }

  /** The broker must be stopped. */
  async restore() {
    const { database, directory } = this.broker.place;
    if (!this.#server) return await this.#saguin("--restore", `${directory}/backup.db`, database);
    await this.#server.sql("public", `DROP SCHEMA ${this.#schema} CASCADE`);
    await this.#onServer("psql", "-vON_ERROR_STOP=1", "-fbackup.sql");
  }

  [Symbol.asyncDispose]() {
    return this.broker[Symbol.asyncDispose]();
  }
}
