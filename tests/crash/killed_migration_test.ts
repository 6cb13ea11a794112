/** Commands that write a store on this machine, killed at seeded steps. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { Installed } from "../mosquitto/installed.ts";
import {
  contents,
  readSnapshots,
  rowsOf,
  soundState,
  writeSnapshots,
} from "../storage/migrate/support.ts";
import { type BrokerOptions, configurationText } from "../support/broker_process.ts";
import { killedAt, stepsOf } from "../support/killed_command.ts";
import { outcomeOf } from "../support/in_process.ts";
import { freePort } from "../support/ports.ts";
import { seeded } from "../support/random.ts";
import { inDirectory } from "../support/test_folder.ts";
import {
  type Destination,
  expectRefusedOrWhole,
  startsOf,
  UNFINISHED,
} from "./refused_or_whole.ts";

/** Makes the sources `snapshots` and `source.db`, with the same data. */
function withSources(use: (path: string) => Promise<void>): Promise<void> {
  return inDirectory(async (path) => {
    await writeSnapshots(`${path}/snapshots`, soundState());
    const made = await outcomeOf([
      "--snapshots-to-sqlite",
      `${path}/snapshots`,
      `${path}/source.db`,
    ]);
    assert.equal(made.code, 0, made.stderr);
    await use(path);
  });
}

function starts(directory: string, database: string, options?: BrokerOptions): string[][] {
  const file = `${directory}/saguin.yaml`;
  Deno.writeTextFileSync(
    file,
    configurationText({ directory, database, port: freePort() }, options),
  );
  return startsOf(file);
}

function newDatabase(path: string, ...command: string[]): Destination {
  const folder = Deno.makeTempDirSync({ dir: path });
  const into = `${folder}/new.db`;
  return {
    command: [...command, into],
    check: ["--check-storage", into],
    readers: [
      ...starts(folder, into),
      ["--backup", into, `${folder}/copy.db`],
      ["--sqlite-to-snapshots", into, `${folder}/back`],
    ],
    isBegun: () => ["", ".moving", ".partial"].some((suffix) => existsSync(into + suffix)),
    contents: () => rowsOf(into),
  };
}

/** The lock of a killed command stays, as an ordinary file. */
function withoutLock(path: string): Map<string, Uint8Array> {
  return new Map([...contents(path)].filter(([name]) => !name.startsWith("saguin.lock")));
}

Deno.test("Z1 a killed --snapshots-to-sqlite is refused or whole, and can be run again", () =>
  withSources(async (path) => {
    const from = `${path}/snapshots`;
    const before = withoutLock(from);
    const random = seeded("killed into SQLite");
    await expectRefusedOrWhole(
      random,
      () => ({
        ...newDatabase(path, "--snapshots-to-sqlite", from),
        sourceLock: `${from}/saguin.lock`,
      }),
    );
    assert.deepEqual(withoutLock(from), before);
  }));

Deno.test("Z1 a killed --sqlite-to-snapshots is refused or whole, and can be run again", () =>
  withSources(async (path) => {
    const from = `${path}/source.db`;
    const before = Deno.readFileSync(from);
    await expectRefusedOrWhole(seeded("killed into snapshots"), () => {
      const folder = Deno.makeTempDirSync({ dir: path });
      const into = `${folder}/new`;
      return {
        command: ["--sqlite-to-snapshots", from, into],
        sourceLock: `${from}.lock`,
        check: ["--check-storage", into],
        readers: [
          ...starts(folder, "", { provider: "memory", snapshotDir: into }),
          ["--snapshots-to-sqlite", into, `${folder}/back.db`],
        ],
        isBegun: () => existsSync(into) && withoutLock(into).size > 0,
        contents: () => [[...withoutLock(into).keys()], readSnapshots(into)],
      };
    });
    assert.deepEqual(Deno.readFileSync(from), before);
  }));

Deno.test("Z3 a restore that is killed while it swaps the files lets no broker start without them", () =>
  withSources(async (path) => {
    const overOld = () => {
      const destination = newDatabase(path, "--restore", `${path}/source.db`);
      const into = destination.command.at(-1)!;
      Deno.copyFileSync(`${path}/source.db`, into);
      Deno.writeTextFileSync(`${into}-wal`, "");
      return { ...destination, into };
    };
    const steps = await stepsOf(overOld().command);
    // The last calls on names move the two old files and the copy, and remove the copy's lock.
    const renames = [...steps.keys()].filter((step) => steps[step] === "name").slice(-3, -1);
    for (const step of renames) {
      const { command, readers: [start], into } = overOld();
      await killedAt(step, command);
      assert.match((await outcomeOf(start)).stderr, UNFINISHED);
      assert.equal((await outcomeOf(command)).code, 0);
      assert.deepEqual(rowsOf(into), rowsOf(`${path}/source.db`));
    }
  }));

Deno.test("Z1 the draft of a database is refused under any name, and outlasts a failed attempt", () =>
  withSources(async (path) => {
    const next = () => newDatabase(path, "--snapshots-to-sqlite", `${path}/snapshots`);
    const steps = await stepsOf(next().command);
    const { command, check } = next();
    const into = command.at(-1)!;
    // By then most channels are committed.
    assert.notEqual(await killedAt(steps.lastIndexOf("statement") - 5, command), "");
    assert.match(
      (await outcomeOf(["--check-storage", `${into}.moving`])).stdout,
      /no schema version/,
    );
    Deno.mkdirSync(`${path}/empty`);
    assert.equal((await outcomeOf([command[0], `${path}/empty`, into])).code, 1);
    assert.match((await outcomeOf(check)).stderr, UNFINISHED);
  }));

Deno.test("Z3 a killed --from-mosquitto starts no broker, and is repeated unless its file was edited", async () => {
  using installed = new Installed("house");
  const { command, directory } = installed;
  const steps = await stepsOf(command);
  const names = readdirSync(`${directory}/new`).sort();
  Deno.removeSync(`${directory}/new`, { recursive: true });
  // All files are written and flushed by then.
  await killedAt(steps.lastIndexOf("file"), command);
  assert.match((await outcomeOf(["--config", `${directory}/new/saguin.yaml`])).stderr, UNFINISHED);
  const written = installed.read("new/saguin.yaml");
  installed.write("new/saguin.yaml", `${written}# edited\n`);
  assert.match((await outcomeOf(command)).stderr, /is there already/);
  installed.write("new/saguin.yaml", written.slice(0, 100));
  await installed.move();
  assert.equal(installed.read("new/saguin.yaml"), written);
  assert.deepEqual(
    readdirSync(`${directory}/new`).filter((name) => !name.includes(".lock")).sort(),
    names,
  );
});
