/** Gives each path of the old site a place in one of the service's folders. */
import { basename, relative } from "node:path/posix";
import { isBelow } from "./plain_files.ts";

export class NewPlaces {
  readonly #given = new Map<string, string>();
  readonly #taken: string[];

  /** @param home paths below this old folder keep their subfolders */
  constructor(
    private readonly folder: string,
    private readonly home?: string,
    reserved: readonly string[] = [],
  ) {
    this.#taken = [...reserved];
  }

  /** @param path is absolute and normalised */
  of(path: string): string {
    return this.#given.getOrInsertComputed(path, () => `${this.folder}/${this.#freeName(path)}`);
  }

  #freeName(path: string): string {
    const { home } = this;
    let name = home !== undefined && isBelow(home, path) ? relative(home, path) : basename(path);
    // The setup's own files begin with a dot.
    for (let n = 2; !/^[^.]/.test(name) || this.#isTaken(name); n++) {
      name = `${n}-${basename(path)}`;
    }
    this.#taken.push(name);
    return name;
  }

  #isTaken(name: string): boolean {
    return this.#taken.some((other) =>
      other === name || isBelow(other, name) || isBelow(name, other)
    );
  }
}
