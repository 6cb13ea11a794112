import assert from "node:assert/strict";
import { removeResolved } from "../../src/alerts/retained.ts";
import { messagesOf } from "../../src/storage/paging/value_pages.ts";
import { LatestRig } from "../broker/channels/latest_rig.ts";

const HOUR = 3_600_000;

Deno.test("a resolved state is removed after a day, and nothing else is", async () => {
  const rig = await LatestRig.make();
  rig.publish("$SYS/alerts/hot/old", '{"state":"resolved"}');
  rig.publish("$SYS/alerts/hot/firing", '{"state":"firing"}');
  rig.publish("tickets/1", '{"state":"resolved"}');
  await rig.time.pass(2 * HOUR);
  rig.publish("$SYS/alerts/hot/recent", '{"state":"resolved"}');
  await rig.time.pass(23 * HOUR);

  const store = rig.provider.latest("state");
  await removeResolved(store, rig.time.wall());
  const left = await Array.fromAsync(messagesOf(store, "$SYS/#", false), ({ topic }) => topic);
  assert.deepEqual(left.sort(), ["$SYS/alerts/hot/firing", "$SYS/alerts/hot/recent"]);
  assert.notEqual(await store.get("tickets/1"), undefined);
});
