/** A failed read must hide no loss, and its report must name the place and the remedy. */
import assert from "node:assert/strict";
import { BadDisk, BLOCK, canFailReads, type ReadFault } from "../support/bad_disk.ts";
import { type BrokerOptions, BrokerProcess } from "../support/broker_process.ts";
import { pagesOf } from "../support/database.ts";
import { COUNT, fill, foldersIn, salvaging, topicsIn } from "./on_damage.ts";

const USERS = { broker: "auth: {users: {}}", providerKeys: "on_damage: salvage_or_reset" };

Deno.test("the reports of a bad sector", { ignore: !canFailReads }, async (test) => {
  using disk = new BadDisk();
  await using broker = await BrokerProcess.start(salvaging());
  const { database, directory } = broker;
  const [wal, copy] = [`${database}-wal`, `${directory}/copy.db`];
  await fill(broker, "events");
  const [killed, log] = [database, wal].map((path) => Deno.readFileSync(path));
  await broker.stop();
  const stopped = Deno.readFileSync(database);
  const lastRecords = pagesOf(database, "records").at(-1)!.at;

  /** The fault is in the last of the files. */
  async function given(files: Uint8Array[], fault: ReadFault, options?: BrokerOptions) {
    await broker.kill();
    for (const { name } of [...Deno.readDirSync(directory)]) {
      Deno.removeSync(`${directory}/${name}`, { recursive: true });
    }
    broker.configure(salvaging(options));
    files.forEach((bytes, i) => Deno.writeFileSync([database, wal][i], bytes));
    broker.command = disk.failing(files.length > 1 ? wal : database, fault);
    broker.lines.length = 0;
  }
  async function errorsOf(...words: string[]) {
    const args = [...broker.command!.slice(1), ...words];
    return new TextDecoder().decode((await new Deno.Command("env", { args }).output()).stderr);
  }
  const logged = () => broker.lines.join("\n");

  await test.step("S341 lost commits are reported if a bad block follows a garbled one", async () => {
    const at = log.length >> 1;
    await given(
      [killed, log.slice().fill(7, at, at + 40)],
      { at: log.length - 2 * BLOCK },
      { providerKeys: "on_damage: keep" },
    );
    await broker.startAgain();
    assert.match(logged(), /the last commits of a -wal file are lost/);
  });

  await test.step("S365 a restore replaces a database whose first block is bad", async () => {
    await given([stopped], { at: 0 });
    Deno.writeFileSync(copy, stopped);
    assert.doesNotMatch(await errorsOf("--restore", copy, database), /nothing was restored/);
    assert.equal(topicsIn(database, "records", "events").length, COUNT);
  });

  await test.step("S365 a backup names the bad block of a long read that fails whole", async () => {
    const at = lastRecords - lastRecords % BLOCK;
    await given([stopped], { at, failsWhole: true });
    assert.match(await errorsOf("--backup", database, copy), new RegExp(`read at byte ${at}:`));
  });

  await test.step("a bad first block of the log may hide run-time users", async () => {
    await given([stopped, log.subarray(0, BLOCK)], { at: 0 }, USERS);
    await assert.rejects(broker.startAgain(), /is not salvaged.*run-time users/);
    assert.deepEqual(foldersIn(directory), []);
  });

  await test.step("a salvage names a later bad block, and warns of the users", async () => {
    await given([stopped, log], { at: log.length - 2 * BLOCK }, USERS);
    await broker.startAgain();
    assert.match(logged(), /was salvaged.*check the run-time users/);
    assert.match(logged(), /has met a bad sector.*-wal cannot be read at byte/);
  });

  await test.step("S342 a refused reset gives the whole remedy, which is no salvage", async () => {
    await given([stopped], { at: 0 }, USERS);
    await assert.rejects(broker.startAgain(), ({ message }: Error) => {
      assert.match(message, /is not salvaged.*restore a backup.*without their data"/);
      assert.match(message, /replaces it.\nrestore a backup, or move/);
      return true;
    });
  });
});
