/** Alerts that change while their provider is at `max_bytes`. */
import assert from "node:assert/strict";
import { alertsOutlastRestart, fullSite, reading } from "./in_reserve.ts";

Deno.test("S185 alerts that fire at max_bytes outlast a restart, however long another has flapped", () =>
  alertsOutlastRestart());

Deno.test("S185 any number of alerts leaves half of the reserve", async () => {
  await using site = await fullSite();
  const [, ceiling, reserve] = /publishes_stop_at=(\d+) reserve=(\d+)/.exec(
    site.broker.lines.join(),
  )!;
  await site.offer(...Array.from({ length: 400 }, (_, n) => reading(`pump${n}`, 1)));
  await site.broker.stop();
  const share = (Deno.statSync(site.broker.database).size - Number(ceiling)) / Number(reserve);
  assert.ok(share > 0.3 && share <= 0.5, `${share}`);
});

Deno.test("a provider whose reserve is much of max_bytes is reported with its share of max_bytes", async () => {
  await using site = await fullSite({
    edit: (document) => document.broker.limits = { max_message_size: "512KiB" },
  });
  const { problems } = await site.get("overview/status");
  assert.match(
    problems.map(({ text }) => text).join("\n"),
    /Storage store is 7\d% full, which is nearly all that publishes may use/,
  );
});

Deno.test("K31 a mute at max_bytes outlasts a restart, and the history takes none of the reserve", async () => {
  await using site = await fullSite();
  await site.offer(reading("float", 1), reading("sump", 1), reading("sump", 0));
  const body = JSON.stringify({ rule: "leak", for: "1h" });
  const answer = await site.request("../actions/mute-alert", { method: "POST", body });
  assert.equal(answer.status, 200, answer.body);
  assert.equal((await site.get("alerts/history")).total, 1);
  await site.restart("kill");
  const [{ topic, muted_until }] = (await site.get("alerts")).alerts;
  assert.deepEqual([topic, muted_until], ["plant/float", JSON.parse(answer.body).until]);
  assert.equal((await site.get("alerts/history")).total, 0);
});
