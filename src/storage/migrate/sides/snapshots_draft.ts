/**
 * A snapshot directory while a migration fills it. It may be a mount or hold other files, so it
 * cannot be built elsewhere and renamed. Instead it has the file `saguin.moving` from before the
 * first snapshot until the last one is on the disk.
 */
import { dirname } from "node:path/posix";
import { inheritOwner, makeOwnedFolder } from "../../../platform/file_owner.ts";
import { removeIfThere, syncDirectory } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log/log.ts";
import { ProviderLock } from "../../opening/lock.ts";
import { FileDirectory, type NewFile } from "../../snapshot/files/directory.ts";
import {
  isSnapshotFile,
  isTemporaryFile,
  LOCK_FILE,
  MANIFEST_FILE,
} from "../../snapshot/files/file_names.ts";
import { MOVING_FILE } from "../../opening/unfinished.ts";
import { NOTE_FILE } from "../steps/page_size_note.ts";
import { lookAt, refusal } from "../steps/places.ts";
import { anythingMoved, type MigrationOutcome } from "../steps/report.ts";

export class SnapshotsDraft extends FileDirectory {
  /**
   * Lets `move` write into the locked directory, which is created if necessary. If it throws or moves
   * nothing, the directory is left as it was.
   */
  async fill(move: () => Promise<MigrationOutcome>): Promise<MigrationOutcome> {
    const { path } = this;
    using undo = new DisposableStack();
    let isFilled = false;
    if (lookAt(path) === undefined) {
      makeOwnedFolder(path);
      undo.defer(() => isFilled || this.#has(LOCK_FILE) ? undefined : Deno.removeSync(path));
      syncDirectory(dirname(path));
    }
    const lock = ProviderLock.takeFor(`${path}/${LOCK_FILE}`, path, path);
    undo.defer(() => lock.abandon());
    await this.demandFree();
    inheritOwner(lock.path);
    // Only a success takes away the sign of an earlier attempt.
    const wasLeft = this.#has(MOVING_FILE);
    if (wasLeft) await this.#removeLeftovers();
    try {
      await this.writeLine(MOVING_FILE, "A migration is filling this directory.");
      const outcome = await move();
      isFilled = anythingMoved(outcome);
      return outcome;
    } finally {
      if (!isFilled) await this.#removeSnapshots();
      if (isFilled || !wasLeft) removeIfThere(`${path}/${MOVING_FILE}`);
      await this.sync();
    }
  }

  /** @throws StorageFailure unless snapshots can be written here without replacing finished ones */
  async demandFree(): Promise<void> {
    const { path } = this;
    const found = lookAt(path);
    if (found === undefined) {
      const parent = dirname(path);
      if (lookAt(parent)?.isDirectory === true) return;
      throw refusal(`${path} cannot be created: there is no directory ${parent}`);
    }
    if (!found.isDirectory) throw refusal(`${path} exists and is no directory; name another one`);
    const names = await this.list().catch((error) => {
      throw refusal(`${path} cannot be read: ${errorText(error)}`, error);
    });
    const taken = names.find((name) => name === MANIFEST_FILE || isSnapshotFile(name));
    if (taken === undefined || names.includes(MOVING_FILE)) return;
    throw refusal(`${path} holds ${taken}; name a directory without snapshots, or remove them`);
  }

  override async create(file: string): Promise<NewFile> {
    const created = await super.create(file);
    inheritOwner(`${this.path}/${file}`);
    return created;
  }

  /** Writes a small file, and flushes it and its name. */
  async writeLine(file: string, text: string): Promise<void> {
    const created = await this.create(file);
    try {
      await created.write(new TextEncoder().encode(`${text}\n`));
      await created.sync();
    } finally {
      created.close();
    }
    await this.sync();
  }

  async #removeLeftovers(): Promise<void> {
    for (const name of await this.list()) {
      if (isTemporaryFile(name) || name === NOTE_FILE) await this.remove(name);
    }
    await this.#removeSnapshots();
  }

  async #removeSnapshots(): Promise<void> {
    for (const name of await this.list()) if (isSnapshotFile(name)) await this.remove(name);
    removeIfThere(`${this.path}/${MANIFEST_FILE}`);
    await this.sync();
  }

  #has(file: string): boolean {
    return lookAt(`${this.path}/${file}`) !== undefined;
  }
}
