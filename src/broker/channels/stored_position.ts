import type { Clock } from "../../platform/clock.ts";
import { Serial } from "../../platform/serial.ts";
import type { AppendStore, Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { AckDrain, Flushable } from "../drain.ts";
import { sameStanding, type Standing } from "./acknowledged.ts";

/**
 * A function that writes a reader's position to storage.
 * @throws StorageFailure
 */
export type SavePosition = (standing: Standing, priority: Priority) => Promise<void>;

/**
 * Returns a function that saves the position of `reader` in an append channel, with the current
 * time as its "last seen".
 */
export function saveTo(
  store: AppendStore,
  reader: string,
  clock: Clock,
  expiry: () => number = () => 0,
): SavePosition {
  return (standing, priority) =>
    store.savePosition({ reader, ...standing, expiry: expiry(), lastSeen: clock.wall() }, priority);
}

export interface PositionOptions {
  /** Names the reader and its channel in log lines. */
  readonly label: string;
  /** The position that the store holds initially. */
  readonly stored: Standing;
  /** Returns the reader's current position. It must never be past an unacknowledged record. */
  current(): Standing;
  readonly save: SavePosition;
  /** While this returns false, `flush` writes nothing and the position stays dirty. */
  writable?(): boolean;
  /** Called at the end of every write by `flush`, whether it succeeded or not. */
  tried?(offset: Offset): void;
}

/**
 * The stored position of a session, a consumer group or a bridge rule in one channel. This class
 * decides when the position is written, and runs one write at a time. The reader itself computes
 * the position.
 */
export class StoredPosition implements Flushable {
  readonly #writes = new Serial();
  #stored: Standing;
  #unwritten = 0;
  /** True if the next flush must write even if the position has not moved. */
  #forced = false;
  #writing = false;
  #closed = false;

  constructor(private readonly options: PositionOptions, private readonly drain: AckDrain) {
    this.#stored = options.stored;
  }

  get label(): string {
    return this.options.label;
  }

  /** The last position that was stored, which is the one a restart would load. */
  get stored(): Standing {
    return this.#stored;
  }

  get dirty(): boolean {
    return this.#unwritten > 0;
  }

  /** The number of calls of `touch` since the last write began. */
  get unwritten(): number {
    return this.#unwritten;
  }

  /**
   * Notes that the position may have moved, so that it is written with the next batch of
   * acknowledgements.
   */
  touch(): void {
    if (this.#unwritten++ === 0 && !this.#closed) this.drain.add(this);
  }

  /** Schedules a write that updates the "last seen" time, even if the position has not moved. */
  seen(): void {
    this.#forced = true;
    this.touch();
  }

  /**
   * Starts a write now, unless one is in progress. `AckDrain` logs and retries a write that fails.
   */
  hurry(): void {
    if (this.#writing) return;
    void this.drain.write(this, "answering");
  }

  /**
   * Writes the position if it has moved.
   * @throws StorageFailure; the position is then dirty again
   */
  flush(priority: Priority): Promise<void> {
    return this.#writes.run(() => this.#write(priority));
  }

  async #write(priority: Priority): Promise<void> {
    const { options } = this;
    if (this.#closed) this.#unwritten = 0;
    if (this.#closed || options.writable?.() === false) return;
    const [standing, forced] = [options.current(), this.#forced];
    this.#unwritten = 0;
    this.#forced = false;
    if (!forced && sameStanding(standing, this.#stored)) return;
    this.#writing = true;
    try {
      await options.save(standing, priority);
      this.#stored = standing;
    } catch (error) {
      this.#forced ||= forced;
      this.touch();
      throw error;
    } finally {
      this.#writing = false;
      options.tried?.(standing.offset);
    }
  }

  /**
   * Stores `offset` as the position and then calls `move`, which must move the reader there. No
   * other write runs between the two.
   * @throws StorageFailure; `move` is then not called
   */
  seek(offset: Offset, move: () => void): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#closed) return;
      await this.options.save({ offset }, "answering");
      this.#stored = { offset };
      if (!this.#closed) move();
    });
  }

  /**
   * Calls `remove` to delete the stored position after the writes in progress, and then closes this
   * object.
   * @throws StorageFailure; the position then stays in use
   */
  forget(remove: () => Promise<unknown>): Promise<void> {
    return this.#writes.run(async () => {
      await remove();
      this.close();
    });
  }

  /** Stops all further writes of the position. */
  close(): void {
    this.#closed = true;
    this.drain.remove(this);
  }
}
