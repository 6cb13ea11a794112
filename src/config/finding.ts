import { typosIn } from "./typos.ts";
import { visible } from "../platform/visible.ts";

/**
 * Where something is written: one-based, columns in UTF-16 code units; line 0 is a file of which nothing
 * could be read.
 */
export interface Place {
  readonly file: string;
  readonly line: number;
  readonly column: number;
}

/** Longest value quoted in a message, in UTF-16 code units: it only has to be recognised. */
const LONGEST_QUOTE = 120;

/** One thing that is wrong with a configuration. */
export interface Finding {
  readonly place: Place;
  /** The full path of the key; undefined where the file is not readable as keys at all. */
  readonly key: string | undefined;
  /** As written, where a value is at fault. */
  readonly value?: string;
  /** What is wrong and what to write: the end of a sentence that begins with the key and value. */
  readonly message: string;
}

/** Collects every finding of one load. */
export class Findings {
  readonly #found: Finding[] = [];
  readonly #texts = new Map<string, string>();
  #harmless = 0;

  add(place: Place, key: string | undefined, message: string, value?: string): void {
    this.#found.push({ place, key, value, message });
  }

  /** What does nothing and harms nothing: a check refuses it, and a start, as it always did, goes on. */
  addHarmless(place: Place, key: string, message: string, value: string): void {
    this.add(place, key, message, value);
    this.#harmless++;
  }

  get stopsAStart(): boolean {
    return this.#found.length > this.#harmless;
  }

  /** Keeps the text of a YAML file, so that the report can name a slip in place of what follows from it. */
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

  /**
   * The report: a header, then each file with its
   * findings by line, the main file first and the others in the order of their first finding.
   */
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
      text += `${plain(file)}:\n`;
      found.sort((a, b) => a.place.line - b.place.line || a.place.column - b.place.column);
      for (const finding of found) text += `  - ${sentence(finding)}\n`;
    }
    return text;
  }
}

function sentence(finding: Finding): string {
  const { place, key, value, message } = finding;
  const parts = place.line === 0 ? [] : [`${place.line}:${place.column}`];
  if (key !== undefined) parts.push(plain(key));
  if (value !== undefined) parts.push(quoted(value));
  parts.push(plain(message));
  return parts.join(" ");
}

/** In double quotes, control characters escaped, cut where nobody reads on. */
export function quoted(text: string): string {
  const shown = text.length > LONGEST_QUOTE
    ? `${text.slice(0, LONGEST_QUOTE).toWellFormed()}...`
    : text;
  return `"${plain(shown)}"`;
}

/** Without anything that a terminal acts on or does not show. */
export function plain(text: string): string {
  return visible(text);
}

/** `the place` as it stands in a sentence about another one: file and line. */
export function at(place: Place): string {
  return `${plain(place.file)}:${place.line}`;
}
