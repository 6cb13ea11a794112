import { hasEarlierData } from "./earlier_data.ts";
import type { UpgradeSite } from "./note.ts";
import { upgradeReport } from "./report.ts";

/** `--check-config` has notes only beside an earlier release's data. */
export async function notesForCheck(site: UpgradeSite): Promise<string> {
  return await hasEarlierData(site) ? await upgradeReport(site) : "";
}
