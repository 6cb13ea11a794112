import type { Clock } from "../../../platform/time/clock.ts";
import { Serial } from "../../../platform/async/serial.ts";
import type { AppendStore, Flushes, Priority } from "../../../storage/contract.ts";
import type { Offset } from "../../../storage/record.ts";
import type { AckDrain, Flushable } from "../../drain.ts";
import { type ReaderPosition, samePosition } from "./acknowledged.ts";

/** @throws StorageFailure */
type SavePosition = (position: ReaderPosition, priority: Priority) => Promise<void>;

export function saveTo(
  store: AppendStore,
  reader: string,
  clock: Clock,
  expiry: () => number = () => 0,
): SavePosition {
  return (position, priority) =>
    store.savePosition({ reader, ...position, expiry: expiry(), lastSeen: clock.wall() }, priority);
}

interface PositionOptions {
  readonly label: string;
  readonly stored: ReaderPosition;
  /** The position must never be past an unacknowledged record. */
  current(): ReaderPosition;
  readonly save: SavePosition;
  /** Those of the channel's provider, if a seek must wait for them. */
  readonly flushes?: Flushes | undefined;
  /** Returns false while the read position must not be written to storage. */
  writable?(): boolean;
  /**
   * Called after each attempt to flush the read position `offset` to storage, whether or not the
   * write succeeded.
   */
  tried?(offset: Offset): void;
}

/**
 * Writes one reader's position in one channel to storage. The reader is a session, a consumer group
 * or a bridge rule, and it supplies the position through a callback. This class decides when to
 * write, and runs one write at a time.
 */
export class StoredPosition implements Flushable {
  readonly #writes = new Serial();
  #stored: ReaderPosition;
  #unwritten = 0;
  #forced = false;
  #writing = false;
  #written = false;
  #closed = false;

  constructor(private readonly options: PositionOptions, private readonly drain: AckDrain) {
    this.#stored = options.stored;
  }

  get label(): string {
    return this.options.label;
  }

  get stored(): ReaderPosition {
    return this.#stored;
  }

  get dirty(): boolean {
    return this.#unwritten > 0;
  }

  /** The number of changes to the read position since the last write to storage began. */
  get unwritten(): number {
    return this.#unwritten;
  }

  touch(): void {
    if (this.#unwritten++ === 0 && !this.#closed) this.drain.add(this);
  }

  /**
   * Schedules a write that updates the subscriber's stored "last seen" time, even if its read
   * position has not moved.
   */
  seen(): void {
    this.#forced = true;
    this.touch();
  }

  /** A failed write is logged and retried. */
  hurry(): void {
    if (this.#writing) return;
    void this.drain.write(this, "answering");
  }

  /** A failed write is logged and retried. */
  async storeIfBelow(offset: Offset): Promise<void> {
    const stored = this.#stored.offset;
    if (stored >= offset || this.options.current().offset <= stored) return;
    await this.drain.write(this, "connected");
  }

  /** @throws StorageFailure; the position is then marked as unsaved again */
  flush(priority: Priority): Promise<void> {
    return this.#writes.run(() => this.#write(priority));
  }

  /**
   * Like `flush`, unless what the earlier writes have left in storage is good enough.
   * @throws StorageFailure
   */
  flushUnless(suffices: (stored: ReaderPosition) => boolean): Promise<void> {
    return this.#writes.run(async () => {
      // Until the first write, the row may have more than this object was told.
      this.#forced ||= !this.#written;
      if (this.#forced || !suffices(this.#stored)) await this.#write("answering");
    });
  }

  /**
   * Writes the position unless this object has written it before.
   * @throws StorageFailure
   */
  async flushOnce(priority: Priority): Promise<void> {
    if (this.#written) return;
    this.#forced = true;
    await this.flush(priority);
  }

  async #write(priority: Priority): Promise<void> {
    const { options } = this;
    if (this.#closed) this.#unwritten = 0;
    if (this.#closed || options.writable?.() === false) return;
    const position = options.current();
    const forced = this.#forced;
    this.#unwritten = 0;
    this.#forced = false;
    if (!forced && samePosition(position, this.#stored)) return;
    this.#writing = true;
    try {
      await options.save(position, priority);
      this.#stored = position;
      this.#written = true;
    } catch (error) {
      this.#forced ||= forced;
      this.touch();
      throw error;
    } finally {
      this.#writing = false;
      options.tried?.(position.offset);
    }
  }

  /**
   * Stores the new read position and then calls `move`, which must move the subscriber
   * there. No other write of the position runs between these two steps.
   * @throws StorageFailure; `move` is then not called
   */
  seek(position: ReaderPosition, move: () => void): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#closed) return;
      await this.options.save(position, "answering");
      try {
        await this.options.flushes?.all();
      } catch (error) {
        // The seek is committed, so the position that stays in use must be written again.
        this.seen();
        this.hurry();
        throw error;
      }
      this.#stored = position;
      if (!this.#closed) move();
    });
  }

  /** @throws StorageFailure; the position then stays in use */
  forget(remove: () => Promise<unknown>): Promise<void> {
    return this.#writes.run(async () => {
      await remove();
      this.close();
    });
  }

  close(): void {
    this.#closed = true;
    this.drain.remove(this);
  }
}
