import { findAlerts, RELEASES_WITH_ALERTS } from "./alerts.ts";
import { KINDS } from "./contents.ts";
import { findSparkplugAlerts } from "./sparkplug_alerts.ts";

for (const { commit, folder } of RELEASES_WITH_ALERTS) {
  for (const kind of KINDS) {
    Deno.test(`F6 the alerts, changed rollup and import of release ${commit} go on (${kind})`, () =>
      findAlerts(kind, { folder }));
  }
}

Deno.test("K17 the Sparkplug alerts of release 0ae012c6 end, or move to their sender's data", () =>
  findSparkplugAlerts());
