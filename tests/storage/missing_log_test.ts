/** A start tells a database that has lost its write-ahead log from one that needs none. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { backup, DatabaseSync } from "node:sqlite";
import { LogMark } from "../../src/storage/sqlite/workers/space/log_mark.ts";
import { command } from "../support/same_thread.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { DAY, InProcessServer, MINUTE, rulesOf } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const channels = "log: {type: append}";
const MISSING = /began without its -wal file/;

/** Starts another broker on the files that `put` makes, and returns what it reports. */
async function reportAfter(put: (path: string) => unknown): Promise<string> {
  await using server = new InProcessServer({ channels });
  await put(server.place.database);
  await server.start();
  return (await server.problems("salvage")).join();
}

function merge(path: string) {
  using database = new DatabaseSync(path);
  database.exec("SELECT * FROM channels");
}

Deno.test("only a database that has lost its -wal file is reported", async (context) => {
  const rule = rulesOf(context);
  await using broker = await BrokerProcess.start((place) => configurationText(place, { channels }));
  const copy = (...sides: string[]) => (path: string) => {
    for (const side of sides) Deno.copyFileSync(broker.database + side, path + side);
  };
  const publish = async (count: number, bytes: number) => {
    using client = await WireClient.connected(broker.port);
    for (let n = 0; n < count; n++) await published(client, "log/a", "x".repeat(bytes));
  };
  const assertTold = async () => {
    assert.match(await reportAfter(copy("")), MISSING);
    assert.equal(await reportAfter(copy("", "-wal")), "");
    assert.equal(await reportAfter((path) => (copy("", "-wal")(path), merge(path))), "");
  };

  await rule("a backup or a replica of a running broker needs no log", async () => {
    await publish(1, 1);
    using reader = new DatabaseSync(broker.database, { readOnly: true });
    assert.equal(await reportAfter((path) => backup(reader, path)), "");
    assert.equal(await reportAfter((path) => reader.exec(`VACUUM INTO '${path}'`)), "");
    assert.equal(await reportAfter((path) => command("--backup", broker.database, path)), "");
  });

  await rule("after a kill, the log must be there or be merged", async () => {
    await broker.kill();
    await assertTold();
    assert.match(
      await reportAfter((path) => (copy("")(path), Deno.writeTextFileSync(`${path}-wal`, ""))),
      MISSING,
    );
  });

  await rule("that still holds after a checkpoint in the background", async () => {
    await broker.startAgain();
    await publish(56, 500_000);
    // In the middle of a checkpoint, the file alone is damaged. Its header has its final size.
    await until("the checkpoint", () => {
      const file = Buffer.from(Deno.readFileSync(broker.database));
      return file.length > 15e6 && file.length === file.readUint16BE(16) * file.readUint32BE(28);
    });
    await publish(1, 1);
    await broker.kill();
    await assertTold();
  });

  await rule("a clean stop leaves a file that needs no log", async () => {
    await broker.startAgain();
    await broker.stop();
    assert.deepEqual(broker.lines.filter((line) => line.includes("-wal")), []);
    assert.equal(await reportAfter(copy("")), "");
  });
});

Deno.test("a backup by another program needs no log, even if a checkpoint was under way", async () => {
  await using source = await InProcessServer.start({ channels });
  await source.stop();
  using database = new DatabaseSync(source.place.database);
  new LogMark(database).setUntil(new SharedArrayBuffer(4));
  assert.equal(await reportAfter((path) => backup(database, path)), "");
  assert.equal(await reportAfter((path) => database.exec(`VACUUM INTO '${path}'`)), "");
  database.exec("PRAGMA wal_checkpoint");
  assert.match(
    await reportAfter((path) => Deno.copyFileSync(source.place.database, path)),
    MISSING,
  );
});

Deno.test("the problem of a missing -wal file outlasts a restart, and ends after a day", async () => {
  await using source = await InProcessServer.start({ channels });
  await using server = new InProcessServer({ channels });
  Deno.copyFileSync(source.place.database, server.place.database);
  await server.start();
  await server.restart();
  assert.match((await server.problems("salvage")).join(), MISSING);
  assert.equal(server.log.lines.filter(({ msg }) => msg.includes("-wal")).length, 1);
  for (let ms = 0; ms <= DAY; ms += 10 * MINUTE) await server.time.leap(10 * MINUTE);
  assert.deepEqual(await server.problems("salvage"), []);
});
