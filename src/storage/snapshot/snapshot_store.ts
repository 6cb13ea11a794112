import type { Clock, Nanoseconds } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import { StorageFailure, type StoreSpec } from "../contract.ts";
import { ProviderLock } from "../opening/lock.ts";
import type { ChannelSnapshot, ProviderState } from "../memory/state.ts";
import type { SnapshotDirectory } from "./files/directory.ts";
import { IN_USE_FILE, LOCK_FILE } from "./files/file_names.ts";
import type { ManifestEntry } from "./encoding/format.ts";
import { type LoadedSnapshot, SnapshotLoader } from "./files/load.ts";
import { saveSnapshot } from "./files/save.ts";

export interface SnapshotSettings {
  readonly directory: SnapshotDirectory;
  readonly revision: string;
}

/**
 * Manages the `snapshot_dir` of a memory provider. It locks the directory, loads the snapshots at
 * startup and saves them at a graceful shutdown. No snapshot is written while the broker runs.
 */
export class SnapshotStore {
  #lock: ProviderLock | undefined;
  #lastStop: Nanoseconds = 0n;
  #isInUse = false;
  /** True if a broker has run on these sessions before, and has not saved them. */
  rolledBack = false;

  constructor(
    private readonly provider: string,
    private readonly settings: SnapshotSettings,
    private readonly clock: Clock,
    private readonly log: Log,
  ) {}

  async open(
    stores: readonly StoreSpec[],
    restore: (state: ChannelSnapshot) => void,
  ): Promise<LoadedSnapshot> {
    const { directory } = this.settings;
    try {
      await directory.list();
    } catch (error) {
      throw new StorageFailure(
        "failed",
        `storage provider "${this.provider}": snapshot_dir ${directory.path} cannot be read, ` +
          `create it or give access to it: ${errorText(error)}`,
        { cause: error },
      );
    }
    const lock = ProviderLock.take(`${directory.path}/${LOCK_FILE}`, this.provider);
    try {
      const loader = new SnapshotLoader(this.provider, directory, this.log);
      const loaded = await loader.load(stores, restore);
      this.#lastStop = loaded.lastStop;
      this.rolledBack = (await directory.list()).includes(IN_USE_FILE);
      this.#lock = lock;
      return loaded;
    } catch (error) {
      lock.abandon();
      throw error;
    }
  }

  /** A failure does not refuse the start, since the disk may have room again by the stop. */
  async markInUse(): Promise<void> {
    const { directory } = this.settings;
    try {
      (await directory.create(IN_USE_FILE)).close();
      this.#isInUse = true;
      await directory.sync();
    } catch (error) {
      this.#warnOfMark(error);
    }
  }

  #warnOfMark(error: unknown): void {
    this.log.warn("cannot keep track of whether snapshots are in use", {
      provider: this.provider,
      file: `${this.settings.directory.path}/${IN_USE_FILE}`,
      error: errorText(error),
    });
  }

  /** Loads channels added at run time. Throws if a snapshot is damaged or of another type. */
  async loadMore(stores: readonly StoreSpec[]): Promise<ChannelSnapshot[]> {
    const loaded: ChannelSnapshot[] = [];
    if (stores.length === 0) return loaded;
    const loader = new SnapshotLoader(this.provider, this.settings.directory, this.log);
    await loader.load(stores, (state) => loaded.push(state));
    return loaded;
  }

  /** Releases the lock without writing any snapshots. */
  abandon(): void {
    this.#lock?.abandon();
    this.#lock = undefined;
  }

  /** Writes the snapshots and releases the lock. Throws if a file could not be written. */
  async close(state: ProviderState, landed?: (entry: ManifestEntry) => void): Promise<void> {
    const lock = this.#lock;
    if (lock === undefined) return;
    this.#lock = undefined;
    const { directory, revision } = this.settings;
    // If the clock has gone back, this shutdown must still get a later time than the previous one.
    const now = this.clock.wall();
    const writtenAt = now > this.#lastStop ? now : this.#lastStop + 1n;
    const begun = this.clock.monotonic();
    try {
      const failures = await saveSnapshot(directory, state, { writtenAt, revision }, landed);
      for (const { file, channels, error } of failures) {
        this.log.error("a snapshot was not written: the one before it is kept", {
          provider: this.provider,
          file: `${directory.path}/${file}`,
          ...(channels.length > 0 && { channels: channels.join(",") }),
          error,
        });
      }
      if (failures.length > 0) {
        const files = failures.map(({ file }) => file).slice(0, MOST_FILES_NAMED).join(", ");
        throw new StorageFailure(
          "failed",
          `storage provider "${this.provider}": ${failures.length} snapshot files in ` +
            `${directory.path} were not written: ${files}`,
        );
      }
      if (this.#isInUse) await directory.remove(IN_USE_FILE).catch((why) => this.#warnOfMark(why));
      this.log.info("a memory provider is written to its snapshots", {
        provider: this.provider,
        directory: directory.path,
        milliseconds: Math.round(this.clock.monotonic() - begun),
      });
    } finally {
      lock.release();
    }
  }
}

/** The error of a failed save names this many files. The log has a line for every file. */
const MOST_FILES_NAMED = 8;
