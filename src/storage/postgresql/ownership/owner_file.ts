/**
 * Lets a standby broker take over sooner when the previous broker ran on the same machine and has
 * ended.
 *
 * The active broker locks a small file in the temporary folder, and stores the file's name with its
 * lease. The kernel releases the lock when the process ends, but not when it is only frozen or
 * disconnected. A standby that finds the file unlocked need not wait for the lease to expire. In
 * every other case it waits.
 */
import { randomUUID } from "node:crypto";
import { temporaryFolder } from "../../../platform/temporary_folder.ts";

const PREFIX = "saguin-owner-";
const IN_HOLDER = new RegExp(`, file (${PREFIX}[0-9a-f-]{36})$`);

/**
 * The tolerance in seconds when comparing two readings of the machine's boot time. Readings of the
 * same boot can differ slightly.
 */
const BOOT_TOLERANCE_S = 2;
const MOST_CONTENT_BYTES = 1_024;

/**
 * A temporary file that this broker keeps locked while it is the only writer of a PostgreSQL
 * schema.
 */
export class OwnerFile {
  #file: Deno.FsFile | undefined;

  private constructor(private readonly name: string, private readonly path: string) {}

  /** Returns undefined if the file cannot be created and locked. */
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

  namedIn(holder: string): string {
    return `${holder}, file ${this.name}`;
  }

  /**
   * Unlocks this broker's lock file, but does not delete the file. A standby broker that finds the
   * file unlocked knows that this broker has stopped, and may take over. A missing file would prove
   * nothing. This broker must not acknowledge any write after the call.
   */
  unlock(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  remove(): void {
    removeIfPossible(() => this.path);
    this.unlock();
  }
}

/**
 * Returns true if it is certain that the broker that holds the lease has ended. This can be known
 * only if that broker ran on this machine.
 */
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

export function removeFileOf(holder: string): void {
  const name = IN_HOLDER.exec(holder)?.[1];
  if (name !== undefined) removeIfPossible(() => pathOf(name));
}

export function holderText(holder: string): string {
  return holder.replace(IN_HOLDER, "");
}

/**
 * Returns a unique id for a file on this machine, made of its name, device and inode. A copy of the
 * file has a different id.
 */
function identityOf(name: string, file: Deno.FsFile): string {
  const { dev, ino } = file.statSync();
  return `${name} ${dev} ${ino}`;
}

function thisMachine(): { host: string; boot: number } {
  return { host: Deno.hostname(), boot: Math.round(Date.now() / 1_000 - Deno.osUptime()) };
}

function pathOf(name: string): string {
  return `${temporaryFolder()}/${name}`;
}

function removeIfPossible(path: () => string): void {
  try {
    Deno.removeSync(path());
  } catch {
    // The file is on another machine or belongs to another user. A file that stays does no harm.
  }
}
