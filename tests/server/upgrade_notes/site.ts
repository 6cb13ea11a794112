/** Runs `--check-config` in this process, on a site whose database 0.9.0 wrote. */
import type { Place } from "../../support/broker_process.ts";
import { command } from "../../cli/checked.ts";
import { LAST, unpacked } from "../../upgrade/files.ts";

/** Returns a new folder whose `database` is of 0.9.0. */
export function earlierPlace(): Place {
  return unpacked("stopped", LAST.folder);
}

/** Returns the notes in an output of the check, the setup or the package. */
export function notesIn(output: string): { loss: string; how: string; line: string }[] {
  const notes = output.matchAll(
    /^upgrade: (.*)\n(?: {2}To prevent that, (.*):\n((?: {4}.*\n)+))?/gm,
  );
  return Array.from(notes, ([, loss, how = "", lines = ""]) => ({
    loss,
    how,
    line: lines.replace(/^ {4}/gm, "").trimEnd(),
  }));
}

export async function checkedNotes(file: string, variables: Record<string, string> = {}) {
  const outcome = await command(["--check-config", file], variables);
  return { ...outcome, notes: notesIn(outcome.stderr) };
}
