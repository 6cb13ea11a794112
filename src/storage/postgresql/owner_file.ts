/**
 * Proves that the previous owner of a schema has ended, if that owner ran on this machine.
 *
 * The owner locks a small file in the temporary folder, and names the file in its lease. The
 * kernel releases the lock when the process ends, but not when the process is frozen or cut off. A
 * broker that finds the file unlocked need not wait for the lease. In every other case there is no
 * proof, and the broker waits.
 */
import { randomUUID } from "node:crypto";
import { dirname } from "node:path";

const PREFIX = "saguin-owner-";
const IN_HOLDER = new RegExp(`, file (${PREFIX}[0-9a-f-]{36})$`);

/** Two readings of the machine's start time differ by up to this many seconds. */
const BOOT_TOLERANCE_S = 2;
const MOST_CONTENT_BYTES = 1_024;

/** The file that this process keeps locked while it owns a schema. */
export class OwnerFile {
  #file: Deno.FsFile | undefined;

  private constructor(private readonly name: string, private readonly path: string) {}

  /** Creates and locks a new file. Returns undefined if the temporary folder cannot hold it. */
  static create(): OwnerFile | undefined {
    const name = PREFIX + randomUUID();
    let made: OwnerFile | undefined;
    try {
      made = new OwnerFile(name, pathOf(name));
      made.#file = Deno.openSync(made.path, { createNew: true, write: true, mode: 0o600 });
      if (made.#file.tryLockSync(true)) {
        const content = { ...thisMachine(), identity: identityOf(name, made.#file) };
        made.#file.writeSync(new TextEncoder().encode(JSON.stringify(content)));
        return made;
      }
    } catch {
      // The file only shortens a takeover. Without the file, the next owner waits for the lease.
    }
    made?.remove();
    return undefined;
  }

  /** Returns `holder`, the description of this process in the lease, with the file's name added. */
  namedIn(holder: string): string {
    return `${holder}, file ${this.name}`;
  }

  /** Unlocks the file and leaves it as proof. The caller must acknowledge nothing afterwards. */
  unlock(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  remove(): void {
    removeIfPossible(() => this.path);
    this.unlock();
  }
}

/** Returns true only if the lease's holder ran on this machine and has ended. */
export function hasEnded(holder: string): boolean {
  const name = IN_HOLDER.exec(holder)?.[1];
  if (name === undefined) return false;
  try {
    const path = pathOf(name);
    // Opening a named pipe would block.
    if (!Deno.lstatSync(path).isFile) return false;
    using file = Deno.openSync(path);
    if (file.statSync().uid !== Deno.uid()) return false;
    const content = new Uint8Array(MOST_CONTENT_BYTES);
    const there = JSON.parse(new TextDecoder().decode(content.slice(0, file.readSync(content)!)));
    // A copy of the file is unlocked while the owner runs, and so is a link to an older file.
    if (there.identity !== identityOf(name, file)) return false;
    // A copied disk or a shared folder can show the file of another machine without its lock.
    const here = thisMachine();
    return there.host === here.host && Math.abs(there.boot - here.boot) <= BOOT_TOLERANCE_S &&
      file.tryLockSync(false);
  } catch {
    // A missing or unreadable file proves nothing.
    return false;
  }
}

/** Removes the file of a previous owner, if that file is on this machine. */
export function removeFileOf(holder: string): void {
  const name = IN_HOLDER.exec(holder)?.[1];
  if (name !== undefined) removeIfPossible(() => pathOf(name));
}

/** Returns the description of a lease's holder for a message, without the name of its file. */
export function holderText(holder: string): string {
  return holder.replace(IN_HOLDER, "");
}

/** Returns a text that differs between a file and every copy of the file on this machine. */
function identityOf(name: string, file: Deno.FsFile): string {
  const { dev, ino } = file.statSync();
  return `${name} ${dev} ${ino}`;
}

function thisMachine(): { host: string; boot: number } {
  return { host: Deno.hostname(), boot: Math.round(Date.now() / 1_000 - Deno.osUptime()) };
}

let temporaryFolder: string | undefined;

function pathOf(name: string): string {
  if (temporaryFolder === undefined) {
    // The broker may not read TMPDIR, so a temporary file shows where the folder is.
    const probe = Deno.makeTempFileSync({ prefix: PREFIX });
    Deno.removeSync(probe);
    temporaryFolder = dirname(probe);
  }
  return `${temporaryFolder}/${name}`;
}

function removeIfPossible(path: () => string): void {
  try {
    Deno.removeSync(path());
  } catch {
    // The file is on another machine or belongs to another user. A file that stays does no harm.
  }
}
