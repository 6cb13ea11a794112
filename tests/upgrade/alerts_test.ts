import { findAlerts, RELEASES_WITH_ALERTS } from "./alerts.ts";
import { KINDS } from "./contents.ts";

for (const { commit, folder } of RELEASES_WITH_ALERTS) {
  for (const kind of KINDS) {
    Deno.test(`F6 the alerts, changed rollup and import of release ${commit} go on (${kind})`, () =>
      findAlerts(kind, { folder }));
  }
}
