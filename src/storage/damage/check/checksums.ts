import type { DatabaseSync } from "node:sqlite";
import { isDamaged } from "../../sqlite/errors/result_codes.ts";
import { failedMessages } from "../../sqlite/checksums/tables.ts";
import { GARBLED_NOTE } from "../../notes/kind.ts";
import type { NoteCheck } from "./notes.ts";
import { CheckFindings, type CheckReport } from "./report.ts";

/** Returns true if a message fails its checksum. A note that fails is left to `notes`. */
export function checkChecksums(
  database: DatabaseSync,
  report: CheckReport,
  notes: NoteCheck,
  onlyUsers: boolean,
): boolean {
  if (!onlyUsers) report.progress("checksums");
  const findings = new CheckFindings(report, "a message");
  let hasFailed = false;
  try {
    for (const { table, owner, key, name } of failedMessages(database, onlyUsers)) {
      const note = { topic: `${key}`, payload: GARBLED_NOTE };
      if (table === "latest_values" && notes.see(`${owner}`, note)) continue;
      hasFailed = true;
      findings.add("fails its checksum", name);
    }
  } catch (error) {
    // The check of the pages has reported this.
    if (!isDamaged(error)) throw error;
  }
  findings.end();
  return hasFailed;
}
