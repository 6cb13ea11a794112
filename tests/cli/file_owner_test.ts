/** Commands that root runs in the folder of the broker's user. Only root can test them. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { Installed } from "../mosquitto/installed.ts";
import { soundState, writeSnapshots } from "../storage/migrate/support.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { zeroPage } from "../support/database.ts";
import { killedAt, stepsOf } from "../support/killed_command.ts";
import { inDirectory } from "../support/test_folder.ts";
import { WireClient } from "../support/wire.ts";

const [USER, GROUP] = [65_534, 65_533];
const ignore = Deno.uid() !== 0;

const below = (path: string) => readdirSync(path, { recursive: true }).map(String);

function giveAway(path: string): void {
  for (const name of ["", ...below(path)]) Deno.chownSync(`${path}/${name}`, USER, GROUP);
}

function foreign(path: string): string[] {
  return below(path).filter((name) => {
    const { uid, gid } = Deno.lstatSync(`${path}/${name}`);
    return uid !== USER || gid !== GROUP;
  });
}

Deno.test(
  "Z5 migrations, salvages and restores leave no file of root, even if killed",
  { ignore },
  () =>
    inDirectory(async (path) => {
      await writeSnapshots(`${path}/old`, soundState());
      Deno.writeTextFileSync(`${path}/old/saguin.page_size`, "page_size 1024\n");
      giveAway(path);
      for (
        const [flag, from, into] of [
          ["--snapshots-to-sqlite", "old", "a.db"],
          ["--sqlite-to-snapshots", "a.db", "new"],
          ["--salvage", "a.db", "b.db"],
          ["--restore", "a.db", "made/for/c.db"],
        ]
      ) {
        const command = [flag, `${path}/${from}`, `${path}/${into}`];
        const steps = await stepsOf(command);
        assert.deepEqual(foreign(path), [], flag);
        // A restore replaces what it has just made.
        if (flag === "--restore") await stepsOf(command);
        else {
          await killedAt(
            steps.lastIndexOf("statement"),
            command.with(2, `${command[2]}.killed`),
          );
        }
        assert.deepEqual(foreign(path), [], `${flag}, for the second time`);
      }
    }),
);

Deno.test("Z5 --from-mosquitto leaves no file of root", { ignore }, async () => {
  using installed = new Installed("house");
  giveAway(installed.directory);
  await installed.move();
  assert.deepEqual(foreign(installed.directory), []);
});

Deno.test("Z5 the salvage of a start leaves no folder or report of root", { ignore }, async () => {
  const channels = "events: {type: append}";
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, { channels, providerKeys: "on_damage: salvage" })
  );
  using client = await WireClient.connected(broker.port);
  await published(client, "events/a", "x");
  await broker.stop();
  zeroPage(broker.database, "positions");
  giveAway(broker.directory);
  await broker.startAgain();
  await broker.stop();
  assert.ok(below(broker.directory).includes("broker.db.damaged-1/lost.txt"));
  assert.deepEqual(foreign(broker.directory), []);
});
