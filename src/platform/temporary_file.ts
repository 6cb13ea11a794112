import { dirname } from "node:path";
import { Slots } from "./async/slots.ts";
import { measureDisk } from "./free_space.ts";
import { errorText } from "./log/log.ts";
import { temporaryFolder } from "./temporary_folder.ts";

export class TemporaryFileFailure extends Error {}

let bytesOfAllFiles = 0;

/** On a hung disk, each operation holds one of the threads that flushes and logins need too. */
const operations = new Slots(4);

/**
 * A file that is written at its end and read at any position. The file's name is removed at once,
 * so the operating system frees the space even if the process is killed.
 *
 * All temporary files together take at most half of the free disk space. The other half stays free
 * for the broker's stored data.
 */
export class TemporaryFile implements Disposable {
  #size = 0;
  #closed = false;

  private constructor(private readonly file: Deno.FsFile, private readonly folder: string) {}

  /** Without `folder`, the file is in the temporary folder. */
  static create(folder: string | undefined): Promise<TemporaryFile> {
    return operation(async () => {
      const path = await Deno.makeTempFile({
        dir: folder ?? temporaryFolder(),
        prefix: ".saguin-",
      });
      try {
        return new TemporaryFile(await Deno.open(path, { read: true, write: true }), dirname(path));
      } finally {
        await Deno.remove(path);
      }
    });
  }

  get size(): number {
    return this.#size;
  }

  /** No other read or write of the file may be pending. */
  append(bytes: Uint8Array): Promise<void> {
    return operation(async () => {
      const { available } = await measureDisk(this.folder);
      if (bytesOfAllFiles + 2 * bytes.length > available) {
        throw new Error(`${this.folder} has too little free space`);
      }
      this.file.seekSync(this.#size, Deno.SeekMode.Start);
      this.#size += bytes.length;
      bytesOfAllFiles += bytes.length;
      for (let at = 0; at < bytes.length;) at += await this.file.write(bytes.subarray(at));
    });
  }

  /** No other read or write of the file may be pending. */
  read(position: number, length: number): Promise<Uint8Array> {
    return operation(async () => {
      const bytes = new Uint8Array(length);
      this.file.seekSync(position, Deno.SeekMode.Start);
      for (let at = 0; at < length;) {
        const count = await this.file.read(bytes.subarray(at));
        if (count === null) throw new Error("the file ended early");
        at += count;
      }
      return bytes;
    });
  }

  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    bytesOfAllFiles -= this.#size;
    this.file.close();
  }
}

function operation<T>(work: () => Promise<T>): Promise<T> {
  return operations.run(work).catch((cause) => {
    const says = `a temporary file cannot be used: ${errorText(cause)}`;
    throw new TemporaryFileFailure(says, { cause });
  });
}
