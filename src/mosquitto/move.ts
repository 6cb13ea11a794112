/**
 * The shared state of one import from mosquitto. It locates the input files, and collects the
 * output files and the notes for the user.
 */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join, resolve } from "node:path/posix";
import type { StoredUser } from "../auth/users/user.ts";
import { visible } from "../platform/text/visible.ts";
import { reason } from "../config/walk.ts";
import { readNamedFile } from "../platform/files.ts";

/** One line of a mosquitto file, split into its first word (`key`) and the rest (`value`). */
export interface Remark {
  readonly file: string;
  readonly line: number;
  readonly key: string;
  readonly value: string;
}

/** A byte order mark and carriage returns count as whitespace. */
export function linesOf(text: string, file: string): Remark[] {
  return text.split("\n").flatMap((written, i) => {
    const [, key, value] = /^([^#\s]\S*)\s*(.*)/s.exec(written.trim()) ?? [];
    return key === undefined ? [] : { file, line: i + 1, key, value };
  });
}

/** Mosquitto takes only UTF-8 for names and topics, whatever the comments around them are in. */
export function readText(path: string): string {
  return new TextDecoder().decode(readNamedFile(path));
}

function noteText(at: Remark, says: string): string {
  // The text after `=` or `:` may be a password.
  const key = at.key.replace(/(?<=[=:]).+/, "...").slice(0, 80);
  return visible(`${at.file}:${at.line}: ${key} ${says}`);
}

export class MosquittoImport {
  /** The text of each file to write, by path. */
  readonly files = new Map<string, string>();
  /** The run-time users to store, by name. */
  readonly users = new Map<string, StoredUser>();
  /** True if mosquitto has a database, and the import could not read all of it. */
  databaseIncomplete = false;
  readonly #notes = new Map<string, Remark>();

  /** `source` is mosquitto.conf, and `directory` is for the output. Both paths are absolute. */
  constructor(readonly source: string, readonly directory: string) {}

  /** The note shows the line's key but not its value, which may be a password. */
  note(at: Remark, says: string): undefined {
    this.#notes.set(noteText(at, says), at);
  }

  hasNote(at: Remark, says: string): boolean {
    return this.#notes.has(noteText(at, says));
  }

  /** Grouped by file and sorted by line. */
  get notes(): string[] {
    return [...Map.groupBy(this.#notes, ([, at]) => at.file).values()]
      .flatMap((ofFile) => ofFile.sort(([, a], [, b]) => a.line - b.line).map(([text]) => text));
  }

  /** The line that one of `notes` is about. */
  lineOf(note: string): Remark {
    return this.#notes.get(note)!;
  }

  /** Returns the path that the file will have. Nothing is written to disk yet. */
  write(name: string, text: string): string {
    const path = join(this.directory, name);
    this.files.set(path, text);
    return path;
  }

  /**
   * An absolute path may not exist here, for example if the installation was copied from another
   * machine. The file is then looked for below the directory of mosquitto.conf and its parent.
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

  /**
   * Reads the file that a line names. If `read` throws, adds a note and returns undefined.
   * `otherwise` is the consequence, such as "the bridge is left out".
   */
  read<T>(at: Remark, otherwise: string, read: (path: string) => T): T | undefined {
    const path = this.path(at);
    try {
      return read(path);
    } catch (error) {
      const remedy = "fix that and run the command again";
      return this.note(
        at,
        `names ${path}, which cannot be read (${reason(error)}): ${otherwise}; ${remedy}`,
      );
    }
  }

  /**
   * Returns the path of one PEM file with all certificates from `cafile` and `capath`, or undefined
   * if one of them cannot be read.
   */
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
      // OpenSSL trusts only the certificates whose file name is the hash of their subject.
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

export function freeName(wanted: string, taken: { has(name: string): boolean }): string {
  let name = wanted;
  for (let n = 2; taken.has(name); n++) name = `${wanted}-${n}`;
  return name;
}
