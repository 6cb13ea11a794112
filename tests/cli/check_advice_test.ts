/** What the check and a reload say to a user who changes a running site in a hurry. */
import assert from "node:assert/strict";
import { reloaded, route } from "../ingest/growing.ts";
import { IngestPlant } from "../ingest/plant.ts";
import { check, reasonOf } from "../support/forecast.ts";

function ingest(keys: string): string {
  return route("t: REAL", `{table: hourly, ${keys}, values: [t]}`);
}

Deno.test("the check's advice beside a running broker leads to a file that keeps everything", async (t) => {
  await using plant = await IngestPlant.start({ ingest: ingest("every: 1h") });
  const { broker } = plant;
  const original = Deno.readTextFileSync(broker.configurationPath);
  const checked = (text: string) => {
    Deno.writeTextFileSync(broker.configurationPath, text);
    return check(broker, "--strict");
  };

  await t.step("a pasted block is to be merged", async () => {
    const { stderr } = await checked(`${original}\nbroker:\n  log_level: warn\n`);
    assert.match(stderr, /broker is written twice, first at line 1; merge the two into one$/m);
  });

  await t.step("its own ports are no obstacle when the file names another database", async () => {
    // Only a database with the default name is found beside the new one.
    Deno.symlinkSync(broker.database, `${broker.directory}/saguin.db`);
    const { code, stdout, stderr } = await checked(
      original.replace(broker.database, `${broker.directory}/other.db`),
    );
    assert.match(stderr, /lies unused/);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /in use now/);
  });

  await t.step("a refused rollup names the keys, and the log says where the rest is", async () => {
    plant.configure({ ingest: ingest("every: 15m, by: [device]") });
    assert.match(reasonOf(await check(broker))!, /for every: 1h and by: \[\], which cannot change/);
    assert.match(await reloaded(plant), /will not start.* advice="saguin --check-config FILE/);
  });
});
