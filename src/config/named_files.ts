/**
 * Tracks the files that the broker reads at startup, and the configuration keys that name each
 * file.
 */
import { environmentPasswordFile } from "./defaults/environment_login.ts";
import type { Findings } from "./yaml/finding.ts";
import type { Variables } from "./defaults/overrides.ts";
import type { Setting, Settings } from "./settings.ts";
import { ENVIRONMENT_LOGIN } from "./table/key.ts";
import { unreadable } from "./walk.ts";

/** @throws the operating system's error if the file cannot be read */
export type ReadFile = (path: string) => Uint8Array;

export class NamedFiles {
  readonly #mentions = new Map<string, Setting[]>();
  /** The name of a file that could be read is no secret. */
  readonly #found = new Set<string>();
  readonly #variables: Variables;

  constructor(settings: Settings) {
    this.#variables = settings.overrides.variables;
    for (const setting of settings.allSettings()) {
      const { key: { kind }, value } = setting;
      if (kind.of !== "path" || kind.read !== true || typeof value !== "string") continue;
      this.#mentions.getOrInsert(value, []).push(setting);
    }
  }

  /** The files on disk. */
  get paths(): string[] {
    return [...this.#mentions.keys()].filter((file) => file !== ENVIRONMENT_LOGIN);
  }

  /** Returns the path of the first key that names the file. */
  keyOf(file: string): string | undefined {
    return this.#mentions.get(file)?.[0].path;
  }

  /** Adds one error for each key that refers to the file. */
  refuse(file: string, says: string, findings: Findings): void {
    for (const { place, path } of this.#mentions.get(file)!) {
      findings.add(this.#found.has(file) ? { ...place, shown: file } : place, path, says, file);
    }
  }

  /** If the file cannot be read, adds errors to `findings` and returns undefined. */
  read(file: string, readFile: ReadFile, findings: Findings): Uint8Array | undefined {
    try {
      if (file === ENVIRONMENT_LOGIN) return environmentPasswordFile(this.#variables, readFile);
      const bytes = readFile(file);
      this.#found.add(file);
      return bytes;
    } catch (error) {
      this.refuse(file, unreadable(error), findings);
      return undefined;
    }
  }

  /** Hides the names that may be secrets in a message. The files of `inUse` are known to be files. */
  hideNames(message: string, inUse: NamedFiles): string {
    for (const [file, [{ place: { shown } }]] of this.#mentions) {
      if (shown === undefined || inUse.#mentions.has(file)) continue;
      message = message.replaceAll(`${file} `, () => `${shown} `);
    }
    return message;
  }

  check(readFile: ReadFile, findings: Findings): void {
    for (const file of this.#mentions.keys()) this.read(file, readFile, findings);
  }
}
