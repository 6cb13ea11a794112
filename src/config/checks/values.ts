/** Checks the filters and ranges of `values`, and that no file describes a value twice. */
import { filterFault } from "../../topics/filter.ts";
import { subjectOfBlock } from "../resolve/values.ts";
import type { Settings } from "../settings.ts";
import { NONE } from "../table/key.ts";
import { readNumber } from "../values/reading.ts";
import type { Findings } from "../yaml/finding.ts";
import { checkRepeats } from "./repeats.ts";

export function checkValues(settings: Settings, findings: Findings): void {
  for (const entry of settings.list("values")) {
    const refuse = (key: string, says: string) => {
      const { place, path, text } = entry.settings.get(key)!;
      findings.add(place, path, says, text);
    };
    const topic = entry.text("topic");
    const fault = topic === undefined ? undefined : filterFault(topic);
    if (fault !== undefined) refuse("topic", `is no topic filter: ${fault}`);
    if (entry.settings.has("plausible") && !isRange(entry.texts("plausible"))) {
      refuse("plausible", "is no range; write the lowest and then the highest, as in [-60, 60]");
    }
  }
  checkRepeats(settings.list("values"), "value", subjectOfBlock, findings);
}

function isRange(ends: readonly string[]): boolean {
  const [lowest, highest] = ends.map((text, i) => {
    if (text === NONE) return i === 0 ? -Infinity : Infinity;
    const read = readNumber({ text, quoted: false });
    return "value" in read ? Number(read.value) : NaN;
  });
  return ends.length === 2 && lowest <= highest;
}
