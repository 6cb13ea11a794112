import { hideSecrets } from "../secrets.ts";
import { typosIn } from "./typos.ts";
import { quoted, visible } from "../../platform/text/visible.ts";

/**
 * Lines and columns start at 1, and columns count UTF-16 code units. Line 0 means that the file
 * could not be read, or that `file` is the name of a variable or a flag.
 */
export interface Place {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** The environment variables that the value uses. */
  readonly variable?: string;
  /** What errors quote in place of the value, if that may be a secret. */
  readonly shown?: string;
}

interface Finding {
  readonly place: Place;
  /** The full path of the key, or undefined if the error is not about one key. */
  readonly key: string | undefined;
  /** The invalid value as the user wrote it. */
  readonly value?: string;
  /** Describes the error and how to fix it. It is printed after the key and its value. */
  readonly message: string;
}

/** Collects all errors that are found while a configuration is loaded. */
export class Findings {
  readonly #found: Finding[] = [];
  readonly #texts = new Map<string, string>();
  #harmless = 0;

  add(place: Place, key: string | undefined, message: string, value?: string): void {
    this.#found.push({ place, key, value, message });
  }

  /** The faulty setting has no effect, so the broker starts. `--check-config` still fails. */
  addHarmless(place: Place, key: string, message: string, value: string): void {
    this.add(place, key, message, value);
    this.#harmless++;
  }

  get stopsAStart(): boolean {
    return this.#found.length > this.#harmless;
  }

  /**
   * Remembers the text of a YAML file, so that the error report can search it for common typos. If
   * the report finds any, it lists the typos instead of the file's other errors, which would be
   * misleading.
   */
  read(file: string, text: string): void {
    this.#texts.set(file, text);
  }

  #causes(file: string, found: Finding[]): Finding[] {
    const unreadable = found.some(({ key }) => key === undefined);
    const lines = new Set(found.map(({ place }) => place.line));
    const typos = typosIn(this.#texts.get(file) ?? "", (line) => unreadable || lines.has(line));
    if (typos.length === 0) return found;
    return typos.map(({ message, ...at }) => ({ place: { file, ...at }, key: undefined, message }));
  }

  get all(): readonly Finding[] {
    return this.#found;
  }

  get empty(): boolean {
    return this.#found.length === 0;
  }

  report(mainFile: string): string {
    const files = new Map<string, Finding[]>([[mainFile, []]]);
    for (const finding of this.#found) {
      const of = files.get(finding.place.file);
      if (of === undefined) files.set(finding.place.file, [finding]);
      else of.push(finding);
    }
    let text = "configuration is invalid:\n";
    for (const [file, all] of files) {
      if (all.length === 0) continue;
      const found = this.#causes(file, all);
      text += `${visible(file)}:\n`;
      found.sort((a, b) => a.place.line - b.place.line || a.place.column - b.place.column);
      for (const finding of found) text += `  - ${sentence(finding)}\n`;
    }
    return text;
  }
}

/** Splits a report into its errors, each with the file or variable that has it. */
export function findingsIn(report: string): { file: string; finding: string }[] {
  let file = "";
  return report.split("\n").flatMap((line) => {
    if (line.startsWith("  - ")) return { file, finding: line.slice(4) };
    file = line.slice(0, -1);
    return [];
  });
}

function sentence(finding: Finding): string {
  const { place, key, value, message } = finding;
  const parts = place.line === 0 ? [] : [`${place.line}:${place.column}`];
  if (key !== undefined) parts.push(visible(hideSecrets(key)));
  if (value !== undefined) parts.push(quoted(place.shown ?? hideSecrets(value)));
  if (place.variable !== undefined) parts.push(`(from ${place.variable})`);
  parts.push(visible(message));
  return parts.join(" ");
}

export function at(place: Place): string {
  return place.line === 0 ? visible(place.file) : `${visible(place.file)}:${place.line}`;
}
