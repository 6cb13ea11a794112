import { ifThere } from "../../../platform/files.ts";
import { DiskShare } from "./disk_share.ts";

/**
 * The file system operations that snapshots need. They are fine-grained enough to model a power
 * cut, so tests can substitute a disk that fails or loses unsynced data.
 */
export interface SnapshotDirectory {
  readonly path: string;
  list(): Promise<readonly string[]>;
  /** Returns undefined if it does not exist. */
  read(file: string): Promise<Uint8Array | undefined>;
  /** Creates or truncates a file that only its owner can access. */
  create(file: string): Promise<NewFile>;
  rename(from: string, to: string): Promise<void>;
  remove(file: string): Promise<void>;
  /** Flushes the directory to disk, so that renames survive a power cut. */
  sync(): Promise<void>;
  /** Tests the file system with `file`, which must exist. */
  ignoresCase(file: string): Promise<boolean>;
}

export interface NewFile {
  write(bytes: Uint8Array): Promise<void>;
  /** On macOS this flushes the drive's own cache too. */
  sync(): Promise<void>;
  close(): void;
}

const OWNER_ONLY = 0o600;
/** Smaller reads are synchronous, because another thread would cost more. */
const SMALL_BYTES = 64 * 1024;
const READ_BYTES = 16 * 1024 * 1024;
/** A background flush starts after every this many bytes, so that the final sync is short. */
const FLUSH_BYTES = 16 * 1024 * 1024;

/** The directory must already exist. */
export class FileDirectory implements SnapshotDirectory {
  readonly #share = new DiskShare();

  constructor(readonly path: string) {}

  async list(): Promise<readonly string[]> {
    const names: string[] = [];
    for await (const entry of Deno.readDir(this.path)) if (entry.isFile) names.push(entry.name);
    return names;
  }

  async read(file: string): Promise<Uint8Array | undefined> {
    using opened = ifThere(() => Deno.openSync(this.#at(file)));
    if (opened === undefined) return undefined;
    // Read into one buffer of the file's size. This is twice as fast as a growing buffer and wastes
    // no memory.
    const bytes = new Uint8Array(opened.statSync().size);
    let length = 0;
    while (length < bytes.byteLength) {
      const piece = bytes.subarray(length, length + READ_BYTES);
      const read = piece.length < SMALL_BYTES ? opened.readSync(piece) : await opened.read(piece);
      if (read === null) break;
      length += read;
    }
    return bytes.subarray(0, length);
  }

  async create(file: string): Promise<NewFile> {
    const path = this.#at(file);
    const opened = await this.#share.run(() =>
      Deno.open(path, { write: true, create: true, truncate: true, mode: OWNER_ONLY })
    );
    return new SystemFile(opened, path, this.#share);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#share.run(() => Deno.rename(this.#at(from), this.#at(to)));
  }

  remove(file: string): Promise<void> {
    return this.#share.run(() => Deno.remove(this.#at(file)));
  }

  async sync(): Promise<void> {
    using directory = await Deno.open(this.path, { read: true });
    await directory.sync();
  }

  async ignoresCase(file: string): Promise<boolean> {
    try {
      const [one, other] = await Promise.all([
        Deno.stat(this.#at(file)),
        Deno.stat(this.#at(file.toUpperCase())),
      ]);
      return one.ino === other.ino && one.dev === other.dev;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return false;
      throw error;
    }
  }

  #at(file: string): string {
    return `${this.path}/${file}`;
  }
}

class SystemFile implements NewFile {
  #unflushed = 0;
  /** Resolves when all background flushes have finished, with the error if one failed. */
  #flushing: Promise<unknown> | undefined;

  constructor(
    private readonly opened: Deno.FsFile,
    private readonly path: string,
    private readonly share: DiskShare,
  ) {}

  async write(bytes: Uint8Array): Promise<void> {
    for (let written = 0; written < bytes.byteLength;) {
      const rest = bytes.subarray(written);
      written += await this.share.run(() => this.opened.write(rest));
    }
    this.#unflushed += bytes.byteLength;
    if (this.#unflushed < FLUSH_BYTES) return;
    this.#unflushed = 0;
    const before = this.#flushing;
    this.#flushing = this.share.run(() => this.#flush()).then(() => before, (error) => error);
  }

  async sync(): Promise<void> {
    const error = await this.#flushing;
    if (error !== undefined) throw error;
    await this.share.run(() => this.opened.sync());
  }

  close(): void {
    this.opened.close();
  }

  /** Opens a second descriptor, because Deno runs only one operation at a time on each. */
  async #flush(): Promise<void> {
    using other = await Deno.open(this.path, { write: true });
    await other.syncData();
  }
}

/** Batches directory syncs, so that concurrent renames share one fsync. */
export class DirectorySync {
  #next: Promise<void> | undefined;
  #running: Promise<void> = Promise.resolve();

  constructor(private readonly directory: SnapshotDirectory) {}

  /** Resolves when an fsync that began after this call has finished. */
  sync(): Promise<void> {
    return this.#next ??= this.#running.then(() => {
      this.#next = undefined;
      const sync = this.directory.sync();
      this.#running = sync.then(nothing, nothing);
      return sync;
    });
  }
}

function nothing(): void {}
