import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { backUp } from "../../src/storage/backup/copy.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { WireClient } from "../support/wire.ts";

const CHANNELS = "log: {type: append, filter: log/#}";

function records(path: string): number {
  using database = new DatabaseSync(path, { readOnly: true });
  return database.prepare("SELECT count(*) AS n FROM records WHERE channel = 'log'").get().n;
}

function namesLike(directory: string, start: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name.startsWith(start)).sort();
}

async function refused(says: RegExp, ...args: string[]) {
  const { code, stderr } = await runToEnd(args);
  assert.match(stderr, says);
  assert.equal(code, 1);
}

Deno.test("--backup and --restore", async (t) => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels: CHANNELS })
  );
  const { database, directory } = broker;
  const copy = `${directory}/copy.db`;
  using client = await WireClient.connected(broker.port);
  for (let n = 0; n < 40; n++) await published(client, "log/a", "x".repeat(500_000));

  await t.step("a copy finishes although the source changes after each step", async () => {
    using writer = new DatabaseSync(database, { timeout: 5_000 });
    let steps = 0;
    await backUp(database, `${directory}/steps.db`, {
      copied() {
        assert.ok(++steps < 40, "the copy starts again and again");
        writer.exec("UPDATE meta SET created_at = created_at + 1");
      },
      checking() {},
    });
    assert.ok(steps > 3);
  });

  await t.step(
    "an unfinished copy has another name, and a failed one is removed",
    async () => {
      const fail = () => {
        assert.ok(!namesLike(directory, "copy").includes("copy.db"));
        throw new Error("cancelled");
      };
      const half = (bytes: number) => bytes > 0 && fail();
      await assert.rejects(backUp(database, copy, { copied: half, checking() {} }), /cancelled/);
      await assert.rejects(backUp(database, copy, { copied() {}, checking: fail }), /cancelled/);
      assert.deepEqual(namesLike(directory, "copy"), []);
      using other = Deno.openSync(`${copy}.partial.lock`, { write: true, create: true });
      other.lockSync(true);
      await assert.rejects(
        backUp(database, copy, { copied() {}, checking() {} }),
        /another process/,
      );
    },
  );

  await t.step("the command's copy is private, and holds what was acknowledged", async () => {
    let done = false;
    const outcome = runToEnd(["--backup", database, copy]).finally(() => done = true);
    while (!done) await published(client, "log/b", "meanwhile");
    assert.match((await outcome).stdout, /copy.db: backed up and checked/);
    assert.ok(records(copy) >= 40);
    assert.equal(Deno.statSync(copy).mode & 0o777, 0o600);
    assert.deepEqual(namesLike(directory, "copy"), ["copy.db"]);
    await refused(/no backup was made: .*broker.db exists/, "--backup", copy, database);
  });

  await t.step("a restore refuses a running broker, and a damaged or empty file", async () => {
    await refused(/nothing was restored: .*held by another broker/, "--restore", copy, database);
    await published(client, "log/c", "after the backup");
    await broker.kill();
    const bad = `${directory}/bad.db`;
    Deno.writeTextFileSync(bad, "");
    await refused(/is empty/, "--restore", bad, database);
    Deno.writeTextFileSync(bad, "channels: {}\n");
    await refused(/is a text file/, "--restore", copy, bad);
    Deno.copyFileSync(copy, bad);
    using damaged = new DatabaseSync(bad);
    damaged.exec("DELETE FROM records WHERE channel = 'log' AND offset = 7");
    await refused(/fails its check/, "--restore", bad, database);
    assert.deepEqual(namesLike(directory, "broker.db.before"), []);
  });

  await t.step("a restore keeps the old database with its write-ahead log", async () => {
    const before = records(database);
    const { stdout } = await runToEnd(["--restore", copy, database]);
    const [, old] = /the old files are in (.*)/.exec(stdout);
    assert.equal(records(`${old}/broker.db`), before);
    await broker.startAgain();
    using again = await WireClient.connected(broker.port);
    await published(again, "log/d", "after the restore");
    assert.equal(records(database), records(copy) + 1);
    assert.ok(records(copy) < before);
  });
});
