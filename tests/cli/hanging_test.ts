/** Opening a named pipe that nobody reads hangs, as any call on a dead mount does. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { StopSteps } from "../../src/server/stop_steps.ts";
import { RunningBackup } from "../../src/storage/backup/running_backup.ts";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { until, within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const WORKER = new URL("../../worker.ts", import.meta.url);

/** Keeps the timers of 10 seconds or more from running, until `fire` runs them all. */
function longTimers() {
  const real = globalThis.setTimeout;
  const held = [];
  globalThis.setTimeout = (work, ms, ...args) => {
    if (!(ms >= 10_000)) return real(work, ms, ...args);
    held.push(() => work(...args));
    return real(() => {});
  };
  const fire = () => held.splice(0).forEach((work) => work());
  return { fire, [Symbol.dispose]: () => globalThis.setTimeout = real };
}

Deno.test("a broker beside things that hang", async (t) => {
  await using broker = await BrokerProcess.start((place) => {
    const memory = (name) => {
      Deno.mkdirSync(`${place.directory}/${name}`);
      return `${name}: {type: memory, snapshot_dir: ${place.directory}/${name}}`;
    };
    return configurationText(place, {
      otherProviders: () => `${memory("dead")}\n${memory("well")}`,
      channels: `log: {type: append}
a: {type: latest, storage: dead}
b: {type: latest, storage: well}`,
    });
  });
  const { database, directory } = broker;
  const backUp = (target, copied) => {
    const spawn = (name) => new Worker(WORKER, { type: "module", name });
    return new RunningBackup(spawn, database, target, { copied, checking() {} });
  };
  const checkpoints = () => {
    using other = new DatabaseSync(database, { timeout: 100 });
    return other.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get().busy === 0;
  };
  using client = await WireClient.connected(broker.port);
  await published(client, "log/1", "x");

  await t.step("M39 SIGUSR2 is only logged", async () => {
    broker.signal("SIGUSR2");
    await broker.line(/SIGUSR2 does nothing/);
    await published(client, "log/1", "x");
  });

  await t.step(
    "a backup holds no lock on its copy, which NFS would hold against SQLite",
    async () => {
      const target = `${directory}/free.db`;
      const { made } = backUp(target, () => {
        using copy = Deno.openSync(`${target}.partial`);
        assert.ok(copy.tryLockSync(true));
      });
      assert.equal((await made).file, target);
    },
  );

  await t.step("a backup that hangs fails, and ends its transaction", async () => {
    const partial = `${directory}/hung.db.partial`;
    const pipe = `${directory}/pipe`;
    execFileSync("mkfifo", [pipe]);
    using timers = longTimers();
    const backup = backUp(`${directory}/hung.db`, () => {
      if (Deno.statSync(partial).isFifo) return;
      Deno.removeSync(partial);
      Deno.linkSync(pipe, partial);
    });
    await until("the copy", () => existsSync(`${partial}-wal`));
    await published(client, "log/1", "x");
    assert.ok(!checkpoints());
    timers.fire();
    await assert.rejects(backup.made, /no progress for 30 s/);
    await until("a checkpoint", checkpoints);
    await until("the removal", () => !existsSync(partial));
    using _reader = Deno.openSync(pipe, { read: true, write: true });
    await until("the end of the write", () => !backup.busy);
  });

  await t.step(
    "a backup beside commits and checkpoints has all that came before it",
    async () => {
      let count = 3;
      const publish = () => published(client, "log/1", "x".repeat(200_000)).then(() => count++);
      for (const name of ["first", "second", "third"]) {
        for (let n = 0; n < 10; n++) await publish();
        const before = count;
        let ended;
        const backup = runToEnd(["--backup", database, `${directory}/${name}.db`]);
        backup.then((outcome) => ended = outcome);
        using other = new DatabaseSync(database, { timeout: 5_000 });
        while (ended === undefined) {
          await published(client, "log/1", "x").then(() => count++);
          other.prepare("PRAGMA wal_checkpoint(PASSIVE)").get();
        }
        assert.equal(ended.code, 0, ended.stderr);
        using copy = new DatabaseSync(`${directory}/${name}.db`, { readOnly: true });
        const { n } = copy.prepare("SELECT count(*) AS n FROM records WHERE channel = 'log'").get();
        assert.ok(n >= before && n <= count, `${n} records`);
      }
    },
  );

  await t.step("M33 a snapshot is written while the folder of another provider hangs", async () => {
    await published(client, "a/1", "x");
    await published(client, "b/1", "x");
    execFileSync("mkfifo", [`${directory}/dead/a.tmp`]);
    broker.signal("SIGTERM");
    await until("the snapshot", () => existsSync(`${directory}/well/b.snapshot`));
    assert.ok(!existsSync(`${directory}/dead/a.snapshot`));
  });
});

Deno.test("M33 a stop goes on after a step that hangs or fails, and says so", async () => {
  const lines = [];
  const steps = new StopSteps({ error: (_message, fields) => lines.push(fields) });
  await steps.run("quick", () => {});
  assert.ok(steps.complete);
  let hanging;
  {
    using timers = longTimers();
    hanging = steps.run("bridges", () => new Promise(() => {}));
    timers.fire();
  }
  await within("the step", hanging);
  await steps.run("history", () => assert.fail("no disk"));
  assert.ok(!steps.complete);
  assert.deepEqual(lines, [
    { step: "bridges", error: "no end within 20 s" },
    { step: "history", error: "no disk" },
  ]);
});
