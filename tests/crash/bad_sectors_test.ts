/** What a broker and its commands do when the disk answers a read with an error. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { BadDisk, BLOCK, canFailReads, ERRNO, type ReadFault } from "../support/bad_disk.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { pagesOf } from "../support/database.ts";
import { patient, within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { COUNT, fill, foldersIn, salvaging, topicsIn } from "./on_damage.ts";

const RESETS = "on_damage: salvage_or_reset";

Deno.test("a disk that fails reads", { ignore: !canFailReads }, async (test) => {
  using disk = new BadDisk();
  await using broker = await BrokerProcess.start(salvaging());
  const { database, directory } = broker;
  const wal = `${database}-wal`;
  await fill(broker, "events");
  const killed = [database, wal].map((path) => Deno.readFileSync(path));
  await broker.stop();
  const stopped = [Deno.readFileSync(database)];
  const records = pagesOf(database, "records").map(({ at }) => at);
  const middle = records[records.length >> 1];

  async function given(
    [file, log]: Uint8Array[],
    path: string,
    fault: ReadFault,
    providerKeys = RESETS,
  ) {
    await broker.kill();
    for (const { name } of [...Deno.readDirSync(directory)]) {
      Deno.removeSync(`${directory}/${name}`, { recursive: true });
    }
    broker.configure(salvaging({ providerKeys }));
    Deno.writeFileSync(database, file);
    if (log !== undefined) Deno.writeFileSync(wal, log);
    broker.command = disk.failing(path, fault);
    broker.lines.length = 0;
  }
  async function run(...words: string[]) {
    const args = [...broker.command!.slice(1), ...words];
    const { code, stdout, stderr } = await new Deno.Command("env", { args }).output();
    return {
      code,
      says: [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join(""),
    };
  }
  const stored = (path = database) => topicsIn(path, "records", "events").length;
  const copy = `${directory}/copy.db`;

  await test.step("S342 an unreadable first block leads to a reset, unless the log has that page", async () => {
    for (const [files, left] of [[stopped, 0], [killed, COUNT]] as const) {
      await given(files, database, { at: 0, errno: ERRNO.EUCLEAN });
      await broker.startAgain();
      assert.equal(stored(), left);
      assert.deepEqual(Deno.readFileSync(`${database}.damaged-1/broker.db`), files[0]);
    }
  });

  await test.step("S367 a disk that is gone, another error and on_damage: keep leave the files alone", async () => {
    const cases: [Parameters<typeof given>, RegExp][] = [
      [[stopped, database, { at: 0, blocks: 1000 }], /disk of \S+ is gone.*no block can be read/],
      [[stopped, database, { at: 0, unwritable: database }], /is gone.*nothing can be written/],
      [
        [stopped, database, { at: BLOCK, errno: ERRNO.EACCES }],
        /db cannot be read: Permission denied.*rights/,
      ],
      [
        [killed, wal, { at: 0 }, "on_damage: keep"],
        /saguin: .*-wal cannot be read at byte 0[^]*--salvage/,
      ],
    ];
    for (const [state, says] of cases) {
      await given(...state);
      await assert.rejects(broker.startAgain(), says);
      assert.deepEqual(foldersIn(directory), []);
      state[0].forEach((bytes, i) =>
        assert.deepEqual(Deno.readFileSync([database, wal][i]), bytes)
      );
    }
  });

  await test.step("S367 a start that has met an outage checks the file, and does not salvage it", async () => {
    await given(stopped, database, { at: 0, skip: 2, times: 2 });
    await broker.startAgain();
    await broker.line(/now passes its check/);
    assert.deepEqual([stored(), foldersIn(directory)], [COUNT, []]);
  });

  await test.step("S365 a publish whose read fails once is stored once", async () => {
    await given(stopped, database, { at: records.at(-1)!, times: 1 });
    await broker.startAgain();
    using client = await WireClient.connected(broker.port);
    await published(client, "events/last", "");
    assert.deepEqual([(await broker.stop()).code, disk.hasFailed, stored()], [0, true, COUNT + 1]);
    assert.deepEqual(broker.lines.filter((line) => /damaged/.test(line)), []);
  });

  await test.step("S365 a checkpoint repeats a failed read, and names a log that stays unreadable", async () => {
    for (const times of [1, 1000]) {
      await given(killed, wal, { at: BLOCK, blocks: 50, times, waits: true }, "on_damage: keep");
      await broker.startAgain();
      disk.begin();
      await broker.stop();
      const isNamed = broker.lines.some((line) => /is damaged.*-wal cannot be read/.test(line));
      assert.deepEqual([disk.hasFailed, isNamed, existsSync(wal)], [true, times > 1, times > 1]);
    }
  });

  await test.step("S365 a bad block that only a scheduled backup meets leads to a salvage", async () => {
    const keys = `${RESETS}\nbackup_dir: ${directory}/backups\nbackup_interval: 1s`;
    await given(stopped, database, { at: middle }, keys);
    Deno.mkdirSync(`${directory}/backups`);
    broker.launch();
    assert.equal((await within("the stop for a salvage", broker.ended, patient(120_000))).code, 1);
    await broker.line(/is damaged.*broker.db cannot be read at byte/);
    await broker.startAgain();
    await broker.line(/was salvaged.*events: lost \d+ records/);
  });

  await test.step("S368 a salvage loses nothing to reads that fail for a while", async () => {
    for (const fault of [{ at: middle, times: 40 }, { at: 0, times: 1 }]) {
      await given(stopped, database, { ...fault, skip: 1 });
      assert.match((await run("--salvage", database, copy)).says, /^no loss was found/);
      assert.deepEqual([disk.hasFailed, stored(copy)], [true, COUNT]);
    }
  });

  await test.step("S365 each command names a file that it cannot read, and repeats a failed read", async () => {
    const commands = [
      ["--check-storage"],
      ["--backup", copy],
      ["--export", "--channel", "events"],
      [
        "--salvage",
        copy,
      ],
    ];
    for (const [flag, ...more] of commands) {
      for (const [files, path, at] of [[stopped, database, middle], [killed, wal, 0]] as const) {
        await given(files, path, { at, errno: at === 0 ? ERRNO.EBADMSG : ERRNO.EIO });
        const { code, says } = await run(flag, database, ...more);
        assert.ok(says.includes(`${path} cannot be read at byte ${at - at % BLOCK}`), says);
        assert.doesNotMatch(says, /\n\s+at /);
        assert.equal(code, flag === "--salvage" ? 0 : 1, says);
      }
      if (flag === "--salvage") continue;
      await given(stopped, database, {
        at: middle,
        times: 1,
        skip: flag === "--check-storage" ? 1 : 0,
      });
      const { code, says } = await run(flag, database, ...more);
      assert.deepEqual([code, disk.hasFailed], [0, true], says);
    }
  });

  await test.step("S341 lost commits are not reported again after a kill that lost nothing", async () => {
    const [file, log] = killed;
    const at = log.length >> 1;
    await given([file, log.with(at, log[at] ^ 1)], wal, { at, times: 0 }, "on_damage: keep");
    await broker.startAgain();
    const before = stored();
    using client = await WireClient.connected(broker.port);
    await published(client, "events/last", "");
    await broker.kill();
    await broker.startAgain();
    await broker.stop();
    assert.equal(broker.lines.filter((line) => /-wal file are lost/.test(line)).length, 1);
    assert.equal(stored(), before + 1);
  });
});
