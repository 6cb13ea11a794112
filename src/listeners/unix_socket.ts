import { ifThere, removeIfThere } from "../platform/files.ts";
import { errorText } from "../platform/log/log.ts";

/**
 * The umask used while binding, so that other users cannot connect before the socket's mode is set.
 */
const PRIVATE_MASK = 0o177;

/**
 * A listening Unix socket with its lock file, `<path>.lock`. The lock shows whether the socket is
 * in use or was left behind by a killed broker. A name that begins with `@` is an abstract socket,
 * which has no file and no lock.
 */
export class UnixSocket {
  private constructor(
    readonly path: string,
    readonly listener: Deno.UnixListener,
    private readonly lock: LockFile | undefined,
  ) {}

  /** @throws Error if the path is in use or cannot be used; nothing is changed then */
  static bind(path: string, mode: number): UnixSocket {
    if (path.startsWith("@")) {
      return new UnixSocket(path, listen("\0" + path.slice(1)), undefined);
    }
    const lock = LockFile.take(path + ".lock");
    try {
      removeStale(path);
      const mask = Deno.umask(PRIVATE_MASK);
      let listener: Deno.UnixListener;
      try {
        listener = listen(path);
      } finally {
        Deno.umask(mask);
      }
      Deno.chmodSync(path, mode);
      return new UnixSocket(path, listener, lock);
    } catch (error) {
      lock.abandon();
      throw error;
    }
  }

  /** The socket's lock file stays locked until `release` is called. */
  close(): void {
    this.listener.close();
    if (this.lock === undefined) return;
    // Closing the listener may already have removed the file.
    removeIfThere(this.path);
  }

  /** The lock file itself stays for the next start. */
  release(): void {
    this.lock?.release();
  }

  /**
   * Releases the lock after a failed start, and removes the lock file if this process created it.
   */
  abandon(): void {
    this.lock?.abandon();
  }
}

function listen(path: string): Deno.UnixListener {
  return Deno.listen({ transport: "unix", path });
}

/** The caller must have locked `<path>.lock`, which proves that no broker uses the socket. */
function removeStale(path: string): void {
  if (hasSocket(path)) Deno.removeSync(path);
}

/** @throws Error if something else is at the path */
export function hasSocket(path: string): boolean {
  const found = ifThere(() => Deno.lstatSync(path));
  if (found === undefined) return false;
  if (!found.isSocket) {
    throw new Error("there is something that is not a socket; it was left alone");
  }
  return true;
}

/**
 * A file with an exclusive lock. The kernel releases the lock when the process ends, even if it is
 * killed.
 */
class LockFile {
  #file: Deno.FsFile | undefined;

  private constructor(
    readonly path: string,
    file: Deno.FsFile,
    private readonly created: boolean,
  ) {
    this.#file = file;
  }

  /** @throws Error if another process holds the lock or the file cannot be written */
  static take(path: string): LockFile {
    const { file, created } = LockFile.#open(path);
    try {
      if (!file.tryLockSync(true)) throw new Error(`${path} is held by another broker`);
      // A failed start removes its own lock file, and a lock on a file that is no longer at this
      // path protects nothing.
      if (Deno.statSync(path).ino !== file.statSync().ino) {
        throw new Error(`${path} was replaced while it was being taken; start again`);
      }
      return new LockFile(path, file, created);
    } catch (error) {
      file.close();
      throw error;
    }
  }

  static #open(path: string): { readonly file: Deno.FsFile; readonly created: boolean } {
    const options = { read: true, write: true, mode: 0o600 };
    try {
      try {
        return { file: Deno.openSync(path, { ...options, createNew: true }), created: true };
      } catch (error) {
        if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
        return { file: Deno.openSync(path, options), created: false };
      }
    } catch (error) {
      throw new Error(`${path} cannot be opened: ${errorText(error)}`);
    }
  }

  release(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  abandon(): void {
    if (this.created && this.#file !== undefined) Deno.removeSync(this.path);
    this.release();
  }
}
