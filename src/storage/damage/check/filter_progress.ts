import type { ProgressRepair } from "../../database/start/progress_repairs.ts";
import { CheckFindings, type CheckReport, survivableOf } from "./report.ts";

/** A start makes these repairs itself, so they must not stop a backup. */
export function reportProgressFaults(
  repairs: readonly ProgressRepair[],
  report: CheckReport,
): void {
  const findings = new CheckFindings(survivableOf(report), "the progress of a reader's filters");
  for (const { fault, reader, channel } of repairs) findings.add(fault, `${reader} in ${channel}`);
  findings.end();
}
