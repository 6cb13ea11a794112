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
