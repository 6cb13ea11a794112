/** A start meets a database and a log that do not belong together, or a file that is past saving. */
import assert from "node:assert/strict";
import { BrokerProcess, runToEnd } from "../support/broker_process.ts";
import { subscribed } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { WireClient } from "../support/wire.ts";
import { COUNT, fill, foldersIn, salvaging, topicsIn } from "./on_damage.ts";

const RESETTING = { providerKeys: "on_damage: salvage_or_reset" };

async function alertOf(broker: BrokerProcess): Promise<string> {
  const reader = await WireClient.connected(broker.port);
  await subscribed(reader, "$SYS/alerts/broker/salvage/store", 0);
  const { text } = JSON.parse(new TextDecoder().decode((await reader.expectPublish()).payload));
  reader.close();
  return text;
}

function eraseHeader(path: string): Uint8Array {
  const erased = Deno.readFileSync(path).fill(0xff, 0, 4_096);
  Deno.writeFileSync(path, erased);
  return erased;
}

const checkConfig = (broker: BrokerProcess) =>
  runToEnd(["--check-config", broker.configurationPath, "--strict"]);

Deno.test("S340 the log of a killed broker is set aside from a copied backup, and from no database", async () => {
  await using broker = await BrokerProcess.start((place) =>
    salvaging({ providerKeys: "on_damage: keep" })(place) + "alerts: {broker: true}\n"
  );
  const { database, directory } = broker;
  const backup = `${directory}/backup.db`;
  await fill(broker, "events");
  assert.equal((await runToEnd(["--backup", database, backup])).code, 0);
  const changes = [
    [() => Deno.copyFileSync(backup, database), /is a copy that never had one/, COUNT],
    [() => Deno.removeSync(database), /the database is missing/, 0],
  ] as const;
  for (const [n, [change, why, left]] of changes.entries()) {
    await fill(broker, "events", COUNT + 1);
    await broker.kill();
    const log = Deno.readFileSync(`${database}-wal`);
    change();
    const commands = [
      ["--check-storage"],
      ["--backup", `${directory}/to`],
      ["--sqlite-to-snapshots", `${directory}/to`],
    ];
    for (const [flag, ...more] of n === 0 ? commands : []) {
      const { code, stderr } = await runToEnd([flag, database, ...more]);
      assert.match(stderr, /-wal belongs to another database/, flag);
      assert.equal(code, 1);
    }
    const checked = await checkConfig(broker);
    assert.match(checked.stdout, /a start sets it aside/);
    assert.equal(checked.code, 0);

    await broker.startAgain();
    assert.deepEqual(Deno.readFileSync(`${database}.damaged-${n + 1}/broker.db-wal`), log);
    assert.equal(topicsIn(database, "records", "events").length, left);
    assert.match(await alertOf(broker), why);
  }
  await broker.kill();
  await broker.startAgain();
  assert.equal(foldersIn(directory).length, 2);
  assert.match(await alertOf(broker), /is missing.*Earlier: .*is a copy/);
});

Deno.test("S340 a copied backup does not adopt a log without commits, and keeps what it then acknowledges", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  const { database, directory } = broker;
  assert.equal((await runToEnd(["--backup", database, `${directory}/backup.db`])).code, 0);
  await broker.kill();
  Deno.truncateSync(`${database}-wal`, 100);
  Deno.copyFileSync(`${directory}/backup.db`, database);
  await broker.startAgain();
  await fill(broker, "events");
  await broker.kill();
  await broker.startAgain();
  assert.equal(topicsIn(database, "records", "events").length, COUNT);
});

/** Does what early releases did: SQLite goes on with the log that it finds, and leaves the header. */
async function commitAndDie(database: string, sql: string): Promise<void> {
  const program = `import { DatabaseSync } from "node:sqlite";
    new DatabaseSync(Deno.args[0]).exec("PRAGMA journal_mode=WAL;" + Deno.args[1]);
    Deno.kill(Deno.pid, "SIGKILL");`;
  const args = ["eval", "--no-config", program, database, sql];
  assert.equal((await new Deno.Command(Deno.execPath(), { args }).output()).signal, "SIGKILL");
}

for (const sign of ["its time", "its first page"]) {
  Deno.test(`S340 a log that an older release went on with is kept, and known by ${sign}`, async () => {
    await using broker = await BrokerProcess.start(salvaging());
    const { database, directory } = broker;
    await broker.stop();
    assert.equal((await runToEnd(["--backup", database, `${directory}/backup.db`])).code, 0);
    // A page that the backup lacks makes the log hold the first page too.
    const stale = sign === "its time" ? "CREATE TABLE stale (n)" : "UPDATE meta SET created_at = 1";
    await commitAndDie(database, stale);
    Deno.copyFileSync(`${directory}/backup.db`, database);
    await commitAndDie(database, "CREATE TABLE own (n); INSERT INTO own VALUES (7)");
    const written = new Date(Date.now() + (sign === "its time" ? 60_000 : -60_000));
    Deno.utimeSync(`${database}-wal`, written, written);

    assert.equal((await runToEnd(["--check-storage", database])).code, 0);
    await broker.startAgain();
    await broker.kill();
    assert.deepEqual([...Deno.readFileSync(database).subarray(18, 20)], [2, 2]);
    assert.deepEqual(foldersIn(directory), []);
    using kept = openDatabase(database, { readOnly: true });
    assert.equal(kept.prepare("SELECT n FROM own").get()!.n, 7);
  });
}

Deno.test("S340 a log that does not fit a copied backup is set aside, whatever its time says", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  const { database, directory } = broker;
  assert.equal((await runToEnd(["--backup", database, `${directory}/backup.db`])).code, 0);
  await fill(broker, "events");
  await broker.stop();
  await commitAndDie(database, "CREATE TABLE stale (n)");
  Deno.copyFileSync(`${directory}/backup.db`, database);
  const later = new Date(Date.now() + 60_000);
  Deno.utimeSync(`${database}-wal`, later, later);
  await broker.startAgain();
  assert.deepEqual(foldersIn(directory), ["broker.db.damaged-1"]);
});

Deno.test("S342 an unreadable database is set aside, unless it kept users", async () => {
  await using broker = await BrokerProcess.start(salvaging(RESETTING));
  const { database } = broker;
  await fill(broker, "events");
  await broker.stop();
  const erased = eraseHeader(database);
  broker.configure(salvaging({ ...RESETTING, broker: "auth: {users: {}}" }));
  assert.equal((await checkConfig(broker)).code, 1);
  // So many failures would end all salvages for a day.
  for (let n = 0; n < 3; n++) {
    await assert.rejects(broker.startAgain(), /is not salvaged.*a deleted user could return/);
  }

  broker.configure(salvaging(RESETTING));
  assert.equal((await checkConfig(broker)).code, 0);
  await broker.startAgain();
  assert.deepEqual(Deno.readFileSync(`${database}.damaged-1/broker.db`), erased);
  assert.match(await alertOf(broker), /all its data is lost.*broker.db.damaged-1/);
  await fill(broker, "events");
  assert.equal(topicsIn(database, "records", "events").length, COUNT);

  await broker.kill();
  const log = Deno.readFileSync(`${database}-wal`);
  Deno.truncateSync(database);
  assert.equal((await checkConfig(broker)).code, 0);
  await broker.startAgain();
  assert.deepEqual(Deno.readFileSync(`${database}.damaged-2/broker.db-wal`), log);
  assert.deepEqual(topicsIn(database, "records", "events"), []);
});

Deno.test("a sound copy in the place of a damaged file is used as it is", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  await fill(broker, "events");
  await broker.stop();
  const sound = Deno.readFileSync(broker.database);
  eraseHeader(broker.database);
  await assert.rejects(broker.startAgain(), /is not salvaged/);
  Deno.truncateSync(broker.database);
  await broker.startAgain();
  await broker.line(/is not salvaged.* is empty/);
  await broker.stop();
  Deno.writeFileSync(broker.database, sound);
  await broker.startAgain();
  assert.deepEqual(foldersIn(broker.directory), []);
  await broker.line(/now passes its check/);
  assert.equal(topicsIn(broker.database, "records", "events").length, COUNT);
});
