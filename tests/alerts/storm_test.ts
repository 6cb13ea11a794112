/** Five thousand devices that fire and end together. `bench/alert_storm.ts` has what that costs. */
import assert from "node:assert/strict";
import { HOUR } from "../support/server.ts";
import { door, MuteSite } from "./mute_site.ts";

async function setAll(site: MuteSite, open: boolean, from = 0, to = 5_000): Promise<void> {
  for (; from < to; from += 500) {
    const length = Math.min(500, to - from);
    await site.publish(...Array.from({ length }, (_, n) => door(from + n, open)));
  }
}

Deno.test("K32 a storm keeps within the bounds of the history, and evicts nothing else", async () => {
  await using site = await MuteSite.open();
  await site.publish(["radio/pi", { id: 1, temp: 5 }], ["radio/pi", { id: 1, temp: -5 }]);
  await site.news();
  await setAll(site, true);
  assert.equal((await site.news()).length, 1_001);
  await setAll(site, false);
  assert.equal((await site.news()).length, 1_001);
  await site.restart();
  const { rows, total } = await site.answer("alerts/history?page_size=500");
  assert.deepEqual(
    [total, rows[0].text, rows[200].rule],
    [201, "Alert open: 4000 more firing, besides the first 1000.", "warm"],
  );
  assert.equal(site.sql("SELECT 1 FROM latest_values WHERE topic LIKE 'ended/%'").length, 201);
});

Deno.test("K31 a muted storm hides no further device, and ends with one message for those that still fire", async () => {
  await using site = await MuteSite.open();
  await setAll(site, true, 0, 1_500);
  await site.news();
  assert.equal((await site.mute({ rule: "open", for: "1h" })).muted, 1_500);
  await setAll(site, false, 1_400, 1_500);
  await setAll(site, true, 1_490, 1_500);
  await site.publish(door("late", true));
  await site.restart();
  assert.deepEqual(await site.texts(), ["Alert open: open of doors/late is true."]);
  assert.deepEqual(await site.texts(HOUR), [
    "Alert open: 410 more firing, besides the first 1001. The mute has ended, and 1411 alerts still fire.",
  ]);
  assert.deepEqual(await site.news(HOUR), []);
});
