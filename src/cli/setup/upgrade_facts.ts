/** Tells the setup what the owner must hear before an upgrade. */
import { visible } from "../../platform/text/visible.ts";
import { ageOfData, storedVersions } from "../../server/upgrade_notes/earlier_data.ts";
import type { UpgradeSite } from "../../server/upgrade_notes/note.ts";
import { upgradeReport } from "../../server/upgrade_notes/report.ts";
import { SCHEMA_VERSION } from "../../storage/postgresql/schema/schema.ts";
import { FORMAT_VERSION } from "../../storage/snapshot/encoding/format.ts";
import { factLines } from "./facts.ts";

const CURRENT = { postgresql: SCHEMA_VERSION, memory: FORMAT_VERSION };

/**
 * A site that stores nothing gets the notes too, because the script may know that it upgrades.
 * `own_backup` names data that a start may upgrade, and that the setup cannot copy.
 */
export async function upgradeFacts(site: UpgradeSite): Promise<string> {
  const versions = await storedVersions(site);
  const age = ageOfData(versions);
  let facts = factLines({ upgrade_data: age });
  if (age !== "later") facts += (await upgradeReport(site)).replace(/^(?=.)/gm, "upgrade_note ");
  for (const [{ name, type }, version] of versions) {
    if (type === "sqlite" || version === 0 || version === CURRENT[type]) continue;
    const what = type === "memory" ? "the snapshots" : "the PostgreSQL schema";
    facts += factLines({ own_backup: `${what} of provider ${visible(name)}` });
  }
  return facts;
}
