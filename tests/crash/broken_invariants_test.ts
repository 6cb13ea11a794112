/** A broker meets damage that SQLite does not call corruption. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { change } from "../storage/salvage/support.ts";
import { BrokerProcess, executable, runToEnd } from "../support/broker_process.ts";
import { left, published, subscribed, takenAll } from "../support/clients.ts";
import { pagesOf, putBack } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { COUNT, fill, salvaging, topicsIn } from "./on_damage.ts";

/**
 * Makes each read of the byte `BAD_BYTE` of the file `BAD_INODE` fail as a wrong checksum does. With
 * `BAD_ONCE`, only the read that can remove this file fails.
 */
const FAILING_READS = `
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static int fails(int file, size_t length, off_t at) {
  struct stat found;
  long bad = atol(getenv("BAD_BYTE"));
  if (fstat(file, &found) || found.st_ino != strtoul(getenv("BAD_INODE"), 0, 10)) return 0;
  if (at < 0) at = lseek(file, 0, SEEK_CUR);
  if (bad < at || at + length <= bad) return 0;
  if (getenv("BAD_ONCE") && unlink(getenv("BAD_ONCE"))) return 0;
  return errno = EBADMSG;
}
ssize_t pread64(int file, void *bytes, size_t length, off_t at) {
  return fails(file, length, at) ? -1 : syscall(SYS_pread64, file, bytes, length, at);
}
ssize_t read(int file, void *bytes, size_t length) {
  return fails(file, length, -1) ? -1 : syscall(SYS_read, file, bytes, length);
}`;

const hasCompiler = Deno.build.os === "linux" &&
  new Deno.Command("sh", { args: ["-c", "command -v cc"] }).outputSync().success;

async function compileFailingReads(directory: string): Promise<void> {
  Deno.writeTextFileSync(`${directory}/reads.c`, FAILING_READS);
  const args = ["-shared", "-fPIC", "-o", `${directory}/reads.so`, `${directory}/reads.c`];
  assert.ok((await new Deno.Command("cc", { args }).output()).success);
}

function failReads(broker: BrokerProcess, byte: number, ...more: string[]): void {
  broker.command = [
    "env",
    `LD_PRELOAD=${broker.directory}/reads.so`,
    `BAD_INODE=${Deno.statSync(broker.database).ino}`,
    `BAD_BYTE=${byte}`,
    ...more,
    executable(),
  ];
}

const readEvents = (broker: BrokerProcess) =>
  WireClient.connected(broker.port, { clientId: "r", cleanStart: false, level: 4 });

/** Returns a stopped broker with `COUNT` records that the session `r` has not read. */
async function withBacklog(options = {}): Promise<BrokerProcess> {
  const broker = await BrokerProcess.start(salvaging(options));
  const reader = await readEvents(broker);
  await subscribed(reader, "events/#");
  await left(reader);
  await fill(broker, "events");
  await broker.stop();
  return broker;
}

Deno.test("S362 an older page of counters refuses the start, or is salvaged by it", async () => {
  await using broker = await withBacklog();
  const older = Deno.readFileSync(broker.database);
  await broker.startAgain();
  await fill(broker, "events", COUNT + 1);
  await broker.stop();
  assert.ok(putBack(broker.database, older, pagesOf(broker.database, "channels")[0]));
  broker.configure(salvaging({ providerKeys: "on_damage: keep" }));
  await assert.rejects(broker.startAgain(), /but its next offset is 101.*--salvage/s);
  broker.configure(salvaging());
  await broker.startAgain();
  await broker.line(/was salvaged.*no loss was found/);
  await fill(broker, "events", 2 * COUNT + 1);
  assert.equal(topicsIn(broker.database, "records", "events").length, 3 * COUNT);
});

Deno.test("S360 a subscriber's read of a gap stops the broker for a salvage", async () => {
  await using broker = await withBacklog();
  change(broker.database, "DELETE FROM records WHERE channel = 'events' AND offset IN (3, 4)");
  await broker.startAgain();
  using _reader = await readEvents(broker);
  assert.equal((await within("the stop for a salvage", broker.ended)).code, 1);
  await broker.startAgain();
  await broker.line(/was salvaged.*lost 2 records, offsets 3-4/);
});

Deno.test("S364 a position that was pulled back is a problem and an alert", async () => {
  const port = freePort();
  await using broker = await withBacklog({
    broker: `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
  });
  change(broker.database, "UPDATE positions SET offset = 500 WHERE channel = 'events'");
  Deno.writeTextFileSync(broker.configurationPath, "alerts: {broker: true}\n", { append: true });
  await broker.startAgain();
  using client = await WireClient.connected(broker.port);
  await subscribed(client, "$SYS/alerts/broker/position_past_end/store");
  const alert = new TextDecoder().decode((await client.expectPublish()).payload);
  assert.match(alert, /mqtt:r in events was pulled back from 500 to the end at 101/);
  const status = await fetch(`http://127.0.0.1:${port}/v1/operations/overview/status`);
  const kinds = (await status.json()).problems.map(({ kind }) => kind);
  assert.ok(kinds.includes("position_past_end") && !kinds.includes("storage"), `${kinds}`);
});

Deno.test(
  "S365 a read that fails with EBADMSG leads to a salvage",
  { ignore: !hasCompiler },
  async () => {
    await using broker = await withBacklog();
    const { database, directory } = broker;
    await compileFailingReads(directory);
    // A file that ends within a page is copied, so the salvage also reads it without SQLite.
    Deno.writeFileSync(database, new Uint8Array(1), { append: true });
    failReads(broker, pagesOf(database, "records")[2].at);
    for (const [target, isCopied] of [["copied.db", true], ["linked.db", false]] as const) {
      if (!isCopied) Deno.truncateSync(database, Deno.statSync(database).size - 1);
      const args = [...broker.command.slice(1), "--salvage", database, `${directory}/${target}`];
      const { stdout, stderr } = await new Deno.Command("env", { args }).output();
      assert.match(
        new TextDecoder().decode(stdout),
        /events: lost \d+ records/,
        new TextDecoder().decode(stderr),
      );
    }
    await broker.startAgain();
    using _reader = await readEvents(broker);
    assert.equal((await within("the stop for a salvage", broker.ended)).code, 1);
    await broker.startAgain();
    await broker.line(/was salvaged.*events: lost \d+ records/);
    assert.equal((await runToEnd(["--check-storage", database])).code, 0);
  },
);

Deno.test("S365 a read that fails once is no damage", { ignore: !hasCompiler }, async () => {
  await using broker = await withBacklog();
  const { database, directory } = broker;
  await compileFailingReads(directory);
  const [sound, once] = [Deno.readFileSync(database), `${directory}/once`];
  // These are first read by the opening, by the start's check, for a publish and for a reader.
  const pages = [
    ["sqlite_schema", 0],
    ["sqlite_autoindex_sessions_1", 0],
    ["records", -1],
    ["records", 2],
  ] as const;
  for (const [tree, index] of pages) {
    Deno.writeFileSync(database, sound);
    Deno.writeTextFileSync(once, "");
    const { at, length } = pagesOf(database, tree).at(index)!;
    failReads(broker, at + length - 1, `BAD_ONCE=${once}`);
    await broker.startAgain();
    using writer = await WireClient.connected(broker.port, { clientId: "w" });
    await published(writer, "events/last", "");
    using reader = await readEvents(broker);
    await takenAll(reader, COUNT + 1);
    await broker.stop();
    assert.ok(!existsSync(once), `no read of ${tree} has failed`);
    assert.deepEqual(
      broker.lines.filter((line) => /damaged|level=error/i.test(line)),
      [],
      `${tree} ${index}`,
    );
  }
});
