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
