/**
 * Even a program that only reads locks the whole database for a moment, as it opens or closes it.
 * These tests hold a lock until saguin has met it.
 */
import assert from "node:assert/strict";
import type { DatabaseSync } from "node:sqlite";
import { inodeAt } from "../../../src/platform/files.ts";
import { BrokerProcess, configurationText, executable } from "../../support/broker_process.ts";
import { openDatabase } from "../../support/database.ts";
import { sleep, until } from "../../support/wait.ts";

/** A connection that does not wait fails well within this time. */
const HELD_MS = 200;

function holding(path: string, sql: string): DatabaseSync {
  const holder = openDatabase(path);
  holder.exec(sql);
  return holder;
}

function hasOpenOrEnded(pid: number, path: string): boolean {
  const [{ dev, ino }, folder] = [Deno.statSync(path), `/proc/${pid}/fd`];
  try {
    return [...Deno.readDirSync(folder)].some(({ name }) => {
      const file = Deno.statSync(`${folder}/${name}`);
      return file.dev === dev && file.ino === ino;
    });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    return inodeAt(folder) === undefined;
  }
}

/** It looks twice, because a new process has its parent's files open for a moment. */
async function releaseOnceMet(holder: DatabaseSync, path: string, pid: number): Promise<void> {
  using _ = holder;
  await until("saguin to wait for the database, or to end", async () => {
    if (!hasOpenOrEnded(pid, path)) return false;
    await sleep(HELD_MS);
    return hasOpenOrEnded(pid, path);
  });
}

Deno.test("saguin waits for another program's short lock on its database", async (t) => {
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      ingest: "routes: [{filter: a/+, table: a, columns: {n: INTEGER}, retention_period: none}]",
    })
  );
  await broker.stop();
  const path = broker.database;

  await t.step("an import", async () => {
    const file = `${broker.directory}/history`;
    Deno.writeTextFileSync(file, "time,topic,n\n2024-01-01T00:00:00Z,a/b,1\n");
    const args = ["--import", file, "--table", "a", "--config", broker.configurationPath];
    const holder = holding(path, "PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE");
    const child = new Deno.Command(executable(), { args, stdout: "null", stderr: "piped" }).spawn();
    const [{ code, stderr }] = await Promise.all([
      child.output(),
      releaseOnceMet(holder, path, child.pid),
    ]);
    assert.equal(code, 0, new TextDecoder().decode(stderr));
  });

  await t.step("a start that switches a backup to WAL mode", async () => {
    const writer = holding(path, "PRAGMA journal_mode=DELETE; BEGIN IMMEDIATE");
    await Promise.all([broker.startAgain(), releaseOnceMet(writer, path, broker.pid)]);
  });
});
