/**
 * What the broker remembers of a database that began empty. It is a file, because it must be there
 * before the database is, and must not come back with a backup.
 */
import { inheritOwner } from "../../platform/file_owner.ts";
import { removeIfThere, replaceFile } from "../../platform/files.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { count, fields, type Shaped, text } from "../notes/shapes.ts";

export const EMPTY_START = ".began-empty.json";

/**
 * `leftMs` is the running time until the problem ends. `database` is the `created_at` of the database
 * that began empty, and `lastOther` is the number of the last backup that was not its own.
 */
const isEmptyStart = fields({}, { leftMs: count, database: text, lastOther: count });

export type EmptyStart = Shaped<typeof isEmptyStart>;

/** Use it under the provider's lock. Failures are logged, because none may stop the broker. */
export class EmptyStartFile {
  readonly #path: string;

  constructor(database: string, private readonly log: Log) {
    this.#path = database + EMPTY_START;
  }

  /** Even a garbled file shows that a database began empty. */
  read(): EmptyStart | undefined {
    try {
      const read: unknown = JSON.parse(Deno.readTextFileSync(this.#path));
      if (!isEmptyStart(read)) throw new Error("a value is garbled");
      return read;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return undefined;
      this.#warn(error);
      return {};
    }
  }

  write(start: EmptyStart): void {
    const bytes = new TextEncoder().encode(JSON.stringify(start) + "\n");
    try {
      replaceFile(this.#path, bytes, 0o640, inheritOwner);
    } catch (error) {
      this.#warn(error);
    }
  }

  remove(): void {
    try {
      removeIfThere(this.#path);
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    this.log.warn("cannot keep track of a database that began empty", {
      path: this.#path,
      error: errorText(error),
    });
  }
}
