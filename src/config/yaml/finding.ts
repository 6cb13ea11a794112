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

/** An error as it is shown to a person. */
export interface ConfigurationFault {
  /** The file, variable or flag that has it. */
  readonly file: string;
  readonly key: string | undefined;
  /** The key, its value and what is wrong with it. */
  readonly text: string;
  /** `text` after the line and column, if the error has them. */
  readonly placedText: string;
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

  /** The main file comes first, and the errors of a file are in the order of its lines. */
  #byFile(mainFile: string): [file: string, found: Finding[]][] {
    const files = new Map<string, Finding[]>([[mainFile, []]]);
    for (const finding of this.#found) {
      files.getOrInsert(finding.place.file, []).push(finding);
    }
    return [...files].filter(([, all]) => all.length > 0).map(([file, all]) => [
      file,
      this.#causes(file, all)
        .sort((a, b) => a.place.line - b.place.line || a.place.column - b.place.column),
    ]);
  }

  /**
   * Returns the errors that `report` prints, in its order.
   * @param hide takes the configuration's secrets out of a text
   */
  faults(mainFile: string, hide = (text: string) => text): ConfigurationFault[] {
    return this.#byFile(mainFile).flatMap(([file, found]) =>
      found.map((finding) => ({
        file: hide(visible(file)),
        key: finding.key && hide(shownKey(finding.key)),
        text: hide(sentence(finding)),
        placedText: hide(placedSentence(finding)),
      }))
    );
  }

  report(mainFile: string): string {
    let text = "configuration is invalid:\n";
    for (const [file, found] of this.#byFile(mainFile)) {
      text += `${visible(file)}:\n`;
      for (const finding of found) text += `  - ${placedSentence(finding)}\n`;
    }
    return text;
  }
}

function shownKey(key: string): string {
  return visible(hideSecrets(key));
}

function sentence({ place, key, value, message }: Finding): string {
  const parts = key === undefined ? [] : [shownKey(key)];
  if (value !== undefined) parts.push(quoted(place.shown ?? hideSecrets(value)));
  if (place.variable !== undefined) parts.push(`(from ${place.variable})`);
  parts.push(visible(message));
  return parts.join(" ");
}

function placedSentence(finding: Finding): string {
  const { line, column } = finding.place;
  return line === 0 ? sentence(finding) : `${line}:${column} ${sentence(finding)}`;
}

export function at(place: Place): string {
  return place.line === 0 ? visible(place.file) : `${visible(place.file)}:${place.line}`;
}
