import type { DatabaseSync } from "node:sqlite";
import { isDamaged } from "../../sqlite/errors/result_codes.ts";
import { failedMessages } from "../../sqlite/checksums/tables.ts";
import { CheckFindings, type CheckReport } from "./report.ts";

/** Returns true if a message fails its checksum. */
export function checkChecksums(database: DatabaseSync, report: CheckReport): boolean {
  report.progress("checksums");
  const findings = new CheckFindings(report, "a message");
  let hasFailed = false;
  try {
    for (const { name } of failedMessages(database)) {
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
