/**
 * Alerts that a release gave to each Sparkplug topic. As a program, this file lets it store them:
 *
 *     SAGUIN_BIN=EXECUTABLE deno run -A tests/upgrade/sparkplug_alerts.ts
 */
import { gunzipSync, gzipSync } from "node:zlib";
import { DEAD, HOT, said, siteWith } from "../alerts/sparkplug_site.ts";
import { temporaryPlace } from "../support/broker_process.ts";

const FILE = new URL(
  "../../fixtures/stored/schema-22-0ae012c6/sparkplug_alerts.db.gz",
  import.meta.url,
);

const BY_NODE = { ...DEAD, topic: "spBv1.0/g/NDEATH/back", value: "node", equals: "back" };
const RULES = { hot: HOT, dead: DEAD, node: BY_NODE };

const LEFT = [
  "node/spBv1.0/g/NDEATH/back firing back",
  "dead/spBv1.0/g/NDEATH/back firing NDEATH",
  "dead/spBv1.0/g/NDEATH/gone firing NDEATH",
  // No birth had the bdSeq of this death, so it counts.
  "dead/spBv1.0/g/NDEATH/alive firing NDEATH",
  "hot/spBv1.0/g/DBIRTH/back/still firing 90",
  "hot/spBv1.0/g/DBIRTH/back/cooled firing 91",
  "hot/spBv1.0/g/DDATA/back/reborn firing 92",
  "hot/spBv1.0/g/DDATA/back/hot firing 93",
];

export async function findSparkplugAlerts() {
  const { database } = temporaryPlace();
  Deno.writeFileSync(database, gunzipSync(Deno.readFileSync(FILE)));
  await using site = await siteWith(RULES, { database });
  await site.expect(
    ...LEFT,
    "node/spBv1.0/g/NDEATH/back resolved null",
    "dead/spBv1.0/g/NDEATH/back resolved NBIRTH",
    "hot/spBv1.0/g/DBIRTH/back/still resolved null",
    "hot/spBv1.0/g/DDATA/back/still firing 90",
    "hot/spBv1.0/g/DBIRTH/back/cooled resolved null",
    "hot/spBv1.0/g/DDATA/back/reborn resolved 20",
  );
}

if (import.meta.main) {
  await using site = await siteWith(RULES);
  await site.publish(
    said("NDEATH", "back", 0),
    said("NBIRTH", "back", 1),
    said("NBIRTH", "gone", 1),
    said("NDEATH", "gone", 1),
    said("NBIRTH", "alive", 1),
    said("NDEATH", "alive", 0),
    said("DBIRTH", "back/still", 90),
    said("DBIRTH", "back/cooled", 91),
    said("DDATA", "back/cooled", 20),
    said("DDATA", "back/reborn", 92),
    said("DBIRTH", "back/reborn", 20),
    said("DDATA", "back/hot", 93),
  );
  await site.expect(...LEFT);
  await site.broker.stop();
  Deno.writeFileSync(FILE, gzipSync(Deno.readFileSync(site.broker.database)));
}
