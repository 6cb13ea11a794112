import { dirname } from "node:path/posix";
import { behindLinks, unlessMissing } from "./files.ts";

/**
 * Replaces a file atomically, as `replaceFile` does, but for a running broker: the disk does not hold
 * up the event loop, and other work that can fail may come between the write and the rename.
 */
export class StagedFile implements AsyncDisposable {
  readonly #path: string;
  /** The name is fixed, so that kills leave at most one such file. */
  readonly #beside: string;
  #isStaged = false;

  constructor(path: string) {
    this.#path = behindLinks(path);
    this.#beside = `${this.#path}.tmp`;
  }

  /** Writes the new content beside the file, with the file's permissions. */
  async write(bytes: Uint8Array): Promise<void> {
    const old = await Deno.stat(this.#path).catch(unlessMissing);
    await Deno.remove(this.#beside).catch(unlessMissing);
    using file = await Deno.open(this.#beside, { write: true, createNew: true, mode: 0o644 });
    this.#isStaged = true;
    if (old?.mode) await Deno.chmod(this.#beside, old.mode & 0o777);
    // One run as root must not lock out the service's user.
    if (old && Deno.uid() === 0) await Deno.chown(this.#beside, old.uid, old.gid);
    for (let at = 0; at < bytes.length;) at += await file.write(bytes.subarray(at));
    await file.sync();
  }

  async rename(): Promise<void> {
    await Deno.rename(this.#beside, this.#path);
    this.#isStaged = false;
  }

  /** Makes the rename survive a power cut. */
  async syncRename(): Promise<void> {
    using directory = await Deno.open(dirname(this.#path));
    await directory.sync();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isStaged) await Deno.remove(this.#beside).catch(unlessMissing);
  }
}
