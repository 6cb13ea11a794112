/** The migrations into and out of PostgreSQL: killed, cut off, without data, and run by root. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { rowsOf as serverRows } from "../../../src/storage/postgresql/client/statement.ts";
import { TABLES } from "../../../src/storage/postgresql/schema/schema.ts";
import { expectRefusedOrWhole, startsOf, UNFINISHED } from "../../crash/refused_or_whole.ts";
import { rowsOf, soundState, writeSnapshots } from "../../storage/migrate/support.ts";
import { leaveOnlyNotes } from "../../storage/migrate/unused_broker.ts";
import { type BrokerOptions, configurationText } from "../../support/broker_process.ts";
import { outcomeOf } from "../../support/in_process.ts";
import { freePort } from "../../support/ports.ts";
import { seeded } from "../../support/random.ts";
import { until } from "../../support/wait.ts";
import { PASSWORD, serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const url = server.url.replace(`:${PASSWORD}`, "");
const [password, source] = [`${server.folder}/password`, `${server.folder}/source.db`];
Deno.writeTextFileSync(password, PASSWORD);
await writeSnapshots(`${server.folder}/snapshots`, soundState());
await succeeds(["--snapshots-to-sqlite", `${server.folder}/snapshots`, source]);

async function succeeds(args: readonly string[]): Promise<void> {
  const { code, stderr } = await outcomeOf(args);
  assert.equal(code, 0, stderr);
}

const inSchema = (
  schema: string,
  ...args: string[]
) => [...args, "--schema", schema, "--password-file", password];
const moveIn = (schema: string, from = source) =>
  inSchema(schema, "--sqlite-to-postgresql", from, url);
const moveOut = (schema: string, into: string) =>
  inSchema(schema, "--postgresql-to-sqlite", url, into);
const newFolder = () => Deno.makeTempDirSync({ dir: server.folder });

function starts(database: string, options?: BrokerOptions): string[][] {
  const directory = newFolder();
  const file = `${directory}/saguin.yaml`;
  Deno.writeTextFileSync(
    file,
    configurationText({ directory, database, port: freePort() }, options),
  );
  return startsOf(file);
}

async function hasTables(schema: string): Promise<boolean> {
  return (await server.sql(schema, "SELECT to_regclass('channels') IS NOT NULL"))[0][0];
}

/** The server ends the session of a dead process only after its last statement. */
async function sessionsEnded(): Promise<void> {
  const others = "SELECT FROM pg_locks WHERE locktype = 'advisory'";
  await until(
    "the end of the session",
    async () => (await server.sql("public", others)).length === 0,
  );
}

Deno.test("Z1 a killed --sqlite-to-postgresql is refused or whole, and can be run again", () =>
  expectRefusedOrWhole(seeded("killed into PostgreSQL"), () => {
    const schema = server.schema();
    return {
      command: moveIn(schema),
      sourceLock: `${source}.lock`,
      check: inSchema(schema, "--check-storage", url),
      readers: [
        ...starts("", { url: server.url, providerKeys: `schema: ${schema}` }),
        moveOut(schema, `${newFolder()}/back.db`),
      ],
      isBegun: () => sessionsEnded().then(() => hasTables(schema)),
      async contents() {
        const counts = Object.keys(TABLES).map((table) => `(SELECT count(*) FROM ${table})`);
        return await server.sql(schema, `SELECT ${counts}`);
      },
    };
  }));

Deno.test("Z1 a killed --postgresql-to-sqlite is refused or whole, and can be run again", async () => {
  const schema = server.schema();
  await succeeds(moveIn(schema));
  await expectRefusedOrWhole(seeded("killed out of PostgreSQL"), () => {
    const into = `${newFolder()}/new.db`;
    return {
      command: moveOut(schema, into),
      check: ["--check-storage", into],
      readers: [...starts(into), moveIn(server.schema(), into)],
      isBegun: () => sessionsEnded().then(() => existsSync(into) || existsSync(`${into}.moving`)),
      contents: () => rowsOf(into),
    };
  });
});

/** Ends the command's connection while it waits for a lock on a table that it copies late. */
async function cutOff(schema: string, command: readonly string[], mode: string): Promise<void> {
  const holder = await server.session(schema);
  try {
    await serverRows(holder, "BEGIN");
    await serverRows(holder, `LOCK share_groups IN ${mode} MODE`);
    const ended = outcomeOf(command);
    const cut = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE NOT granted";
    await until("the command to wait", async () => (await serverRows(holder, cut)).length > 0);
    assert.equal((await ended).code, 1);
  } finally {
    await holder.end();
  }
  await sessionsEnded();
}

Deno.test("Z1 a migration that loses its connection leaves nothing that passes for whole", async () => {
  const [schema, folder] = [server.schema(), newFolder()];
  await succeeds(moveIn(schema));
  await cutOff(schema, moveOut(schema, `${folder}/new.db`), "ACCESS EXCLUSIVE");
  assert.deepEqual(readdirSync(folder), []);

  await server.sql(schema, `TRUNCATE ${Object.keys(TABLES)}`);
  await cutOff(schema, moveIn(schema), "SHARE");
  assert.match((await outcomeOf(inSchema(schema, "--check-storage", url))).stderr, UNFINISHED);
  await succeeds(moveIn(schema));
  await succeeds(moveOut(schema, `${folder}/new.db`));
  assert.deepEqual(rowsOf(`${folder}/new.db`).records, rowsOf(source).records);
});

Deno.test("Z4 a source with only the broker's notes is moved neither in nor out", async () => {
  const [unused, target, folder] = [server.schema(), server.schema(), newFolder()];
  await leaveOnlyNotes(`{type: sqlite, file_path: ${folder}/unused.db}`);
  await leaveOnlyNotes(`{type: postgresql, url: "${server.url}", schema: ${unused}}`);
  const before = readdirSync(folder);
  for (
    const command of [moveIn(target, `${folder}/unused.db`), moveOut(unused, `${folder}/a.db`)]
  ) {
    const { code, stdout, stderr } = await outcomeOf(command);
    assert.match(stderr, /^saguin: there is nothing to move in .*; nothing is created\n$/);
    assert.deepEqual([code, stdout], [1, ""]);
  }
  assert.deepEqual([await hasTables(target), readdirSync(folder)], [false, before]);

  await server.sql(
    unused,
    "INSERT INTO saguin_amqp_definition VALUES ('plant', 'vhost', '', '{}')",
  );
  await succeeds(moveOut(unused, `${folder}/a.db`));
  await succeeds(moveIn(target, `${folder}/a.db`));
  const { uid } = Deno.statSync(server.folder);
  await succeeds(moveOut(target, `${server.folder}/owned.db`));
  assert.equal(Deno.statSync(`${server.folder}/owned.db`).uid, uid);
});
