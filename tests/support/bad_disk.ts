/** A disk that cannot read a block of one file until that block is written. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { executable, temporaryPlace } from "./broker_process.ts";

export const BLOCK = 4096;
export const ERRNO = { EIO: 5, EACCES: 13, EBADMSG: 74, EUCLEAN: 117 };

export const canFailReads = Deno.build.os === "linux" &&
  new Deno.Command("sh", { args: ["-c", "command -v cc"] }).outputSync().success;

export interface ReadFault {
  /** Any byte of the first bad block. */
  readonly at: number;
  readonly blocks?: number;
  readonly errno?: number;
  /** So many reads of the block work before the first one fails. */
  readonly skip?: number;
  /** So many reads fail. By default all do. */
  readonly times?: number;
  /** True if no read fails before `begin` is called. */
  readonly waits?: boolean;
  /** True if a read that begins before the bad block fails too, instead of being short. */
  readonly failsWhole?: boolean;
  /** No file whose path begins so can be written. */
  readonly unwritable?: string;
}

export class BadDisk {
  readonly #folder = temporaryPlace().directory;
  /** LD_PRELOAD cannot name a path with a space, which that of the clone may have. */
  readonly #links = Deno.makeTempDirSync({ prefix: "saguin-preload-" });
  /** While the file is open, no new one can get its inode. */
  #file: Deno.FsFile | undefined;
  #skip = 0;

  constructor() {
    const source = fileURLToPath(new URL("./bad_disk.c", import.meta.url));
    const args = ["-shared", "-fPIC", "-o", `${this.#folder}/disk.so`, source];
    assert.ok(new Deno.Command("cc", { args, stderr: "inherit" }).outputSync().success);
    Deno.symlinkSync(`${this.#folder}/disk.so`, `${this.#links}/disk.so`);
  }

  /** Returns the command that runs the executable with this fault, which outlasts a restart. */
  failing(path: string, fault: ReadFault): string[] {
    const { at, blocks = 1, errno = ERRNO.EIO, skip = 0, times = 2 ** 40, unwritable = "" } = fault;
    this.#file?.close();
    this.#file = Deno.openSync(path);
    this.#skip = skip;
    const { ino: inode, dev: device } = this.#file.statSync();
    const [counter, unwritten] = [`${this.#folder}/counter`, `${this.#folder}/unwritten`];
    for (const file of [counter, unwritten]) Deno.writeTextFileSync(file, "");
    if (fault.waits) Deno.removeSync(unwritten);
    const from = at - at % BLOCK;
    const end = from + blocks * BLOCK;
    const all = { inode, device, from, end, errno, skip, times, unwritable, counter, unwritten };
    const variables = Object.entries({ ...all, whole: fault.failsWhole ? 1 : 0 }).map((
      [name, value],
    ) => `BAD_${name.toUpperCase()}=${value}`);
    return ["env", `LD_PRELOAD=${this.#links}/disk.so`, ...variables, executable()];
  }

  begin(): void {
    Deno.writeTextFileSync(`${this.#folder}/unwritten`, "");
  }

  /** True if the last fault has failed a read. */
  get hasFailed(): boolean {
    return Deno.statSync(`${this.#folder}/counter`).size > this.#skip;
  }

  [Symbol.dispose](): void {
    this.#file?.close();
    Deno.removeSync(this.#folder, { recursive: true });
    Deno.removeSync(this.#links, { recursive: true });
  }
}
