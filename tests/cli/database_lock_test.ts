/** The write-ahead log holds acknowledged messages, so nothing may lead SQLite to delete it. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { locksOf } from "../support/file_locks.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const OPTIONS = {
  channels: "log: {type: append}",
  ingest: "routes: [{filter: log/#, table: readings}]",
};

function lockedFiles({ pid, database }: BrokerProcess): string[] {
  const locks = locksOf(pid);
  return ["", "-shm", ".lock"].filter((side) =>
    new RegExp(`POSIX.* ${pid} \\S+:${Deno.statSync(database + side).ino} `).test(locks)
  );
}

Deno.test("the database keeps its locks", async (t) => {
  await using broker = await BrokerProcess.start((place) => configurationText(place, OPTIONS));
  const { database, directory } = broker;
  const keepsLocks = () => assert.deepEqual(lockedFiles(broker), ["", "-shm", ".lock"]);
  const reload = async (text, end: RegExp) => {
    const from = broker.lines.length;
    broker.configure(text);
    broker.signal("SIGHUP");
    await until("the reload", () => broker.lines.slice(from).some((line) => end.test(line)));
  };
  const linked = `${directory}/linked`;
  Deno.linkSync(database, linked);

  await t.step("when a reload names one of its files by mistake", async () => {
    for (const path of [database, `${database}-shm`, `${database}.lock`, linked]) {
      const options = { ...OPTIONS, mqtt: `password_file: ${path}` };
      await reload((place) => configurationText(place, options), /nothing was reloaded/);
      keepsLocks();
    }
    await broker.line(/in use by this broker's storage/);
  });

  await t.step("when a reload inspects it under another name", async () => {
    Deno.symlinkSync(`${database}.lock`, `${linked}.lock`);
    // Reloads take turns, so the second one shows that the first has ended.
    await reload((place) => configurationText({ ...place, database: linked }, OPTIONS), /reloaded/);
    await reload((place) => configurationText(place, OPTIONS), /reloaded;/);
    Deno.removeSync(`${linked}.lock`);
    keepsLocks();
  });

  await t.step("after scheduled backups", async () => {
    await broker.stop();
    const providerKeys = `backup_dir: ${directory}/backups\nbackup_interval: 1s`;
    broker.configure((place) => configurationText(place, { ...OPTIONS, providerKeys }));
    await broker.startAgain();
    await broker.line(/made a backup.*-000002-/);
    keepsLocks();
  });

  await t.step("and no second provider opens it by a hard link", async () => {
    await broker.stop();
    broker.configure((place) =>
      configurationText(place, {
        otherProviders: () => `other: {type: sqlite, file_path: ${linked}}`,
        channels: "more: {type: append, storage: other}",
      })
    );
    broker.launch();
    await broker.line(/another provider uses this file/);
    assert.equal((await broker.ended).code, 1);
  });
});

Deno.test("S281 an empty database beside a log with commits is refused, and both are kept", async () => {
  await using broker = await BrokerProcess.start((place) => configurationText(place, OPTIONS));
  const { database, directory } = broker;
  using client = await WireClient.connected(broker.port);
  await published(client, "log/1", "x");
  await broker.kill();
  const log = Deno.readFileSync(`${database}-wal`);
  const [file, csv, link] = ["saguin.yaml", "a.csv", "link"].map((name) => `${directory}/${name}`);
  Deno.writeTextFileSync(csv, "time,value\n2026-01-01T00:00:00Z,1\n");
  Deno.symlinkSync(database, link);
  const refuses = async (size: number, ...args: string[]) => {
    Deno.truncateSync(database, size);
    const { code, stdout, stderr } = await runToEnd(args);
    assert.match(stdout + stderr, /is damaged: it is empty, but .*-wal holds commits/);
    assert.equal(code, 1, args[0]);
    assert.equal(Deno.statSync(database).size, size);
    assert.deepEqual(Deno.readFileSync(`${database}-wal`), log);
  };
  await refuses(1, "--check-storage", link);
  await refuses(0, "--config", file);
  await refuses(0, "--check-config", file, "--strict");
  await refuses(0, "--backup", database, `${directory}/copy.db`);
  await refuses(0, "--restore", database, `${directory}/copy.db`);
  await refuses(0, "--import", csv, "--config", file, "--table", "readings", "--topic", "log/1");
  await refuses(0, "--sqlite-to-snapshots", database, `${directory}/snapshots`);
  await refuses(0, "--sqlite-to-postgresql", database, `postgresql://a@127.0.0.1:${freePort()}/a`);

  // A log that was cut off before its first commit holds nothing.
  Deno.truncateSync(`${database}-wal`, 100);
  await broker.startAgain();
});
