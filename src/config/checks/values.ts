/** Checks the filters and ranges of `values`, and that no file describes a value twice. */
import { filterFault } from "../../topics/filter.ts";
import { subjectOfBlock } from "../resolve/values.ts";
import type { Block, Settings } from "../settings.ts";
import { NONE } from "../table/key.ts";
import { readNumber } from "../values/reading.ts";
import { at, type Findings } from "../yaml/finding.ts";

export function checkValues(settings: Settings, findings: Findings): void {
  const earlier = new Map<string, Block>();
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
    if (entry.blamed) continue;
    const subject = entry.place.file + subjectOfBlock(entry);
    const other = earlier.get(subject);
    if (other === undefined) earlier.set(subject, entry);
    else {
      const says = `describes the same value as ${at(other.place)}; join the two`;
      findings.add(entry.place, entry.path, says);
    }
  }
}

function isRange(ends: readonly string[]): boolean {
  const [lowest, highest] = ends.map((text, i) => {
    if (text === NONE) return i === 0 ? -Infinity : Infinity;
    const read = readNumber({ text, quoted: false });
    return "value" in read ? Number(read.value) : NaN;
  });
  return ends.length === 2 && lowest <= highest;
}
