import assert from "node:assert/strict";
import { RunningTime } from "../../src/alerts/running_time.ts";
import { TableRules } from "../../src/alerts/table_rules.ts";
import { CoreRig } from "../broker/rig.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { openProvider } from "../storage/sqlite/support/amqp_provider.ts";
import { rowOf, submit } from "../storage/sqlite/support/ingest.ts";

const configured = (above: number) =>
  accepted(load(`${LEAST}ingest: {routes: [{filter: "#", table: t}]}
alerts: {rules: {hot: {table: t, value: temp, above: ${above}}}}`));

Deno.test("a start searches the table only for a new or changed threshold", async () => {
  await using house = await openProvider({ ingest: configured(30).ingest!.tables });
  const { provider } = house;
  assert.ifError(await submit(provider, rowOf(provider, '{"temp":20}', { topic: "a", table: 0 })));
  const { context, time, log } = new CoreRig();
  const notes = new Map<string, unknown>();
  const journal = { hasRoom: true, note: notes.set.bind(notes), flush() {} };

  for (const [above, expected] of [[30, 1], [30, 0], [35, 1], [35, 0]]) {
    let searches = 0;
    const store = () => {
      searches++;
      return provider.ingest();
    };
    const deps = { journal, log, time: new RunningTime(time, undefined), brokerId: "edge" };
    const rules = new TableRules(context, deps, undefined, store, notes);
    rules.configure(configured(above).alerts!.rules);
    await rules.catchUp(true);
    rules.checkpoint();
    assert.equal(searches, expected);
  }
});
