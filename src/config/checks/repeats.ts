import type { Block } from "../settings.ts";
import { at, type Findings } from "../yaml/finding.ts";

/**
 * Reports each entry that has the subject of an earlier one in its file. The page's file may repeat
 * an entry of the main file, so that a line added there cannot stop a start.
 */
export function checkRepeats(
  entries: readonly Block[],
  noun: string,
  subjectOf: (entry: Block) => string | undefined,
  findings: Findings,
): void {
  const earlier = new Map<string, Block>();
  for (const entry of entries) {
    const subject = entry.blamed ? undefined : subjectOf(entry);
    if (subject === undefined) continue;
    const first = earlier.getOrInsert(`${entry.place.file}\0${subject}`, entry);
    if (first === entry) continue;
    const says = `describes the same ${noun} as ${at(first.place)}; join the two`;
    findings.add(entry.place, entry.path, says);
  }
}
