/** The examples of a page as something to run: their commands, and what they are said to print. */
import { examples } from "../manual/pages.ts";

export interface Step {
  /** Line of the page, from 1. */
  readonly line: number;
  readonly command: string;
  /** What the command prints; "..." in a line stands for anything. */
  readonly expected: readonly string[];
}

/** What a `<!-- tour: ... -->` between two steps does to the broker. */
export interface Interlude {
  readonly line: number;
  readonly action: string;
}

/**
 * Every `console` block of a page that has no test of its own: lines that begin with "$ " are commands, a
 * backslash at the end of a line continues it, everything else is output.
 */
export function readTour(page: string, source: string): (Step | Interlude)[] {
  const stops: (Step | Interlude)[] = [];
  for (const { language, testedBy, text, line: fence } of examples(page, source)) {
    if (language !== "console" || testedBy !== undefined) continue;
    let step: { line: number; command: string; expected: string[] } | undefined;
    for (const [i, line] of text.split("\n").slice(0, -1).entries()) {
      if (step?.command.endsWith("\\")) step.command = step.command.slice(0, -1) + line.trim();
      else if (line.startsWith("$ ")) {
        step = { line: fence + i + 1, command: line.slice(2), expected: [] };
        stops.push(step);
      } else if (step === undefined) throw new Error(`${page}:${fence} begins with no command`);
      else step.expected.push(line);
    }
  }
  for (const [i, line] of source.split("\n").entries()) {
    const action = /<!-- tour: (.+) -->/.exec(line)?.[1];
    if (action !== undefined) stops.push({ line: i + 1, action });
  }
  return stops.sort((a, b) => a.line - b.line);
}

/** Whether `printed` is what `expected` announces, "..." standing for anything within a line. */
export function matches(printed: readonly string[], expected: readonly string[]): boolean {
  return printed.length === expected.length && expected.every((line, i) => {
    const pattern = line.split("...").map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
    return new RegExp(`^${pattern.join(".*")}$`).test(printed[i]);
  });
}
