import type { Clock } from "../../platform/clock.ts";
import { Serial } from "../../platform/serial.ts";
import type { AppendStore, Priority } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { AckDrain, Flushable } from "../drain.ts";
import { sameStanding, type Standing } from "./acknowledged.ts";

/** Writes a position. @throws StorageFailure */
export type SavePosition = (standing: Standing, priority: Priority) => Promise<void>;

/** Saves the position of `reader` in an append channel, with the present time as its "last seen". */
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
  /** Names the reader and its channel in the log. */
  readonly label: string;
  /** What the store holds at the beginning. */
  readonly stored: Standing;
  /** Where the reader stands now. It must never be ahead of what is acknowledged. */
  current(): Standing;
  readonly save: SavePosition;
  /** While this returns false, `flush` writes nothing and the position stays dirty. */
  writable?(): boolean;
  /** Called at the end of every write by `flush`, whether it succeeded or not. */
  tried?(offset: Offset): void;
}

/**
 * The stored position of a session, a consumer group or a bridge rule in one channel. It decides when
 * the position is written and runs one write at a time. The reader itself works out where it stands.
 */
export class StoredPosition implements Flushable {
  readonly #writes = new Serial();
  #stored: Standing;
  #unwritten = 0;
  /** The next flush writes even if the position has not moved. */
  #forced = false;
  #writing = false;
  #closed = false;

  constructor(private readonly options: PositionOptions, private readonly drain: AckDrain) {
    this.#stored = options.stored;
  }

  get label(): string {
    return this.options.label;
  }

  /** The position as a restart would find it. */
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

  /** The position may have moved. It is written with the next batch of acknowledgements. */
  touch(): void {
    if (this.#unwritten++ === 0 && !this.#closed) this.drain.add(this);
  }

  /** Has the position written with the present time, even if it has not moved. */
  seen(): void {
    this.#forced = true;
    this.touch();
  }

  /** Starts a write now, unless one is under way. The drain repeats and reports one that fails. */
  hurry(): void {
    if (this.#writing) return;
    void this.drain.write(this, "answering");
  }

  /** Writes the position if it has moved. @throws StorageFailure; the position is then dirty again */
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
   * Stores `offset` and then calls `move`, in which the reader goes there. No other write comes between
   * the two.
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
   * Runs `remove` after the writes that are under way, and then closes.
   * @throws StorageFailure; the position then stays in use
   */
  forget(remove: () => Promise<unknown>): Promise<void> {
    return this.#writes.run(async () => {
      await remove();
      this.close();
    });
  }

  /** Nothing is written from now on. */
  close(): void {
    this.#closed = true;
    this.drain.remove(this);
  }
}
