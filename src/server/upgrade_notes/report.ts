/** Words the notes for `--check-config`, `saguin-setup` and the Debian package. */
import { errorText } from "../../platform/log/log.ts";
import { visible } from "../../platform/text/visible.ts";
import { NOTE_FINDERS } from "./finders.ts";
import type { UpgradeSite } from "./note.ts";

const HEADING = "An upgrade from saguin 0.9.0 or earlier takes these rights away:\n";

/** Returns an empty text if nobody can lose anything. */
export async function upgradeReport(site: UpgradeSite, finders = NOTE_FINDERS): Promise<string> {
  let report = "";
  for (const find of finders) {
    try {
      for (const { loss, how, line } of await find(site)) {
        report += `upgrade: ${visible(loss)}.\n  To prevent that, ${visible(how)}:\n`;
        for (const each of line.split("\n")) report += `    ${visible(each)}\n`;
      }
    } catch (error) {
      // Silence would tell the owner that nobody loses anything.
      report += `upgrade: Others may lose rights, but the check cannot tell: ${
        visible(errorText(error))
      }\n`;
    }
  }
  return report && HEADING + report;
}
