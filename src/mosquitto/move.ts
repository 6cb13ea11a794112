/** What the parts of one move from mosquitto share: where files are found, what is written, what is said. */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path/posix";
import { plain } from "../config/finding.ts";
import { reason } from "../config/walk.ts";
import { readNamedFile } from "../platform/files.ts";

/** One line of a file of mosquitto: its first word and the rest. */
export interface Remark {
  readonly file: string;
  readonly line: number;
  readonly key: string;
  readonly value: string;
}

/** The lines that are no comments. A byte order mark and carriage returns count as blanks. */
export function linesOf(text: string, file: string): Remark[] {
  return text.split("\n").flatMap((written, i) => {
    const [, key, value] = /^([^#\s]\S*)\s*(.*)/s.exec(written.trim()) ?? [];
    return key === undefined ? [] : { file, line: i + 1, key, value };
  });
}

export function readText(path: string): string {
  return new TextDecoder().decode(readNamedFile(path));
}

export class MosquittoImport {
  /** What is to be written, by path. */
  readonly files = new Map<string, string>();
  readonly #notes = new Map<string, Remark>();

  /** Both paths are absolute. */
  constructor(readonly source: string, readonly directory: string) {}

  /** Says what does not come over as it is. The value is never shown: it may be a password. */
  note(at: Remark, says: string): undefined {
    this.#notes.set(plain(`${at.file}:${at.line}: ${at.key.slice(0, 80)} ${says}`), at);
  }

  /** By file and line. */
  get notes(): string[] {
    return [...Map.groupBy(this.#notes, ([, at]) => at.file).values()]
      .flatMap((ofFile) => ofFile.sort(([, a], [, b]) => a.line - b.line).map(([text]) => text));
  }

  /** The path that the file will have. */
  write(name: string, text: string): string {
    const path = join(this.directory, name);
    this.files.set(path, text);
    return path;
  }

  /**
   * Where a file that a line names is. An installation that was copied, or is a container's volume,
   * has its files near mosquitto.conf and not at the paths written there.
   */
  path(at: Remark, written = at.value): string {
    const home = dirname(this.source);
    if (!isAbsolute(written)) {
      return [join(home, written), resolve(written)].find(existsSync) ?? join(home, written);
    }
    if (existsSync(written)) return written;
    const parts = written.split("/").filter((part) => part !== "");
    const tails = parts.map((_, i) => parts.slice(i).join("/"));
    const found = [
      ...tails.map((tail) => join(home, tail)),
      ...tails.slice(0, -1).map((tail) => join(home, "..", tail)),
    ].find(existsSync);
    if (found === undefined) return written;
    this.note(at, `names ${written}, which is not there; check that ${found} is what is meant`);
    return found;
  }

  /** What `read` makes of the file that a line names; `otherwise` says what follows when it throws. */
  read<T>(at: Remark, otherwise: string, read: (path: string) => T): T | undefined {
    const path = this.path(at);
    try {
      return read(path);
    } catch (error) {
      const remedy = "mend that and run the command again";
      return this.note(
        at,
        `names ${path}, which cannot be read (${reason(error)}): ${otherwise}; ${remedy}`,
      );
    }
  }

  /** One file with the authorities of a `cafile` and a `capath`; undefined when either is unreadable. */
  authorities(
    name: string,
    file: Remark | undefined,
    folder: Remark | undefined,
    otherwise: string,
  ): string | undefined {
    const own = file === undefined ? "" : this.read(file, otherwise, readText);
    if (own === undefined) return undefined;
    if (folder === undefined) return file && this.path(file);
    const texts = this.read(folder, otherwise, (path) =>
      // OpenSSL believes only what is linked under the hash of its subject.
      [...Deno.readDirSync(path)].filter((entry) => /^[0-9a-f]{8}\.\d+$/.test(entry.name))
        .map((entry) => readText(join(path, entry.name))));
    if (texts === undefined) return undefined;
    if (texts.length === 0 && own === "") {
      return this.note(
        folder,
        `holds no authority: ${otherwise}; run openssl rehash there, then this again`,
      );
    }
    const path = this.write(`${name}-authorities.pem`, [own, ...texts].join("\n"));
    this.note(folder, `is copied into ${path}; add and remove authorities there`);
    return path;
  }
}

/** `wanted`, or `wanted` with the first number under which it is not taken. */
export function freeName(wanted: string, taken: { has(name: string): boolean }): string {
  let name = wanted;
  for (let n = 2; taken.has(name); n++) name = `${wanted}-${n}`;
  return name;
}
