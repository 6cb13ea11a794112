import type { Clock, Nanoseconds } from "../../../platform/time/clock.ts";
import { errorText } from "../../../platform/log/log.ts";
import { Pace } from "../../../platform/async/pace.ts";
import { Serial } from "../../../platform/async/serial.ts";
import { type QueueStore, StorageFailure } from "../../../storage/contract.ts";
import { type MessageRecordRow } from "../../../storage/notes/rows.ts";
import type { BorrowedMessage, Message, Offset, StoredRecord } from "../../../storage/record.ts";
import { jobTopic } from "../../../topics/dead_letter.ts";
import { EXPIRES_HEADER } from "../../session/delivery.ts";
import type { AppendChannel } from "../append/channel.ts";
import { eraseRange } from "../erasing.ts";
import { ERASED_TOPIC, isLost } from "../../../storage/logs/erased.ts";
import { type OffsetRanges, sizeOf, unite } from "../../../storage/logs/offset_ranges.ts";
import { DeadLetterNotes } from "./dead_letter_notes.ts";

const BATCH = 256;
const BATCH_BYTES = 256 * 1024;
const ARE_HANDLED = true;

/**
 * The stored list of handled dead letters must stay small, because it is rewritten at each change.
 */
const MOST_RANGES = 4_096;

type OffsetRange = readonly [from: Offset, end: Offset];

interface DeadLetterSource {
  readonly store: QueueStore;
  recorded(offset: Offset, message: BorrowedMessage): void;
}

/** The publisher's expiry begins again. One of 0 is left out, or the job would die at once. */
function renewed(job: Message, timestamp: Nanoseconds): Message {
  const { messageExpiry, ...properties } = job.properties;
  if (messageExpiry !== 0) return { ...job, timestamp };
  const headers = job.headers.filter(([name]) => name !== EXPIRES_HEADER);
  return { ...job, timestamp, properties, headers };
}

/**
 * Tracks which dead letters of a queue an operator has not yet handled (retried, purged or erased).
 *
 * Dead letters are stored in a log, and only the oldest record of a log can be deleted. The offsets
 * of handled dead letters are therefore kept in a separate stored list. A handled dead letter is
 * deleted once it is the oldest record and no subscriber needs it. Until then a purged one is
 * an empty placeholder, which readers pass without reporting a loss.
 */
export class UnresolvedDeadLetters {
  /** The dead letters that an operator has handled. */
  #closed: OffsetRanges = [];
  readonly #notes: DeadLetterNotes;
  readonly #changes = new Serial();
  /** True if the start could not erase the letters that an earlier release had purged. */
  keepsPurged = false;

  constructor(
    private readonly queue: DeadLetterSource,
    private readonly filter: string,
    private readonly log: AppendChannel,
    private readonly clock: Clock,
  ) {
    this.#notes = new DeadLetterNotes(log.provider, log.store);
  }

  /** @throws StorageFailure */
  async load(): Promise<void> {
    this.#closed = await this.#notes.read("closed");
    await this.#eraseHidden(await this.#notes.read("purged"));
  }

  /** Releases up to 0.9.0 only hid a purged letter. A start must go on if storage takes no write. */
  async #eraseHidden(purged: OffsetRanges): Promise<void> {
    if (purged.length === 0) return;
    try {
      for (const range of purged) await eraseRange(this.log, range);
      await this.#notes.remove("purged");
    } catch (error) {
      if (!(error instanceof StorageFailure)) throw error;
      this.keepsPurged = true;
      this.log.store.hide?.(purged);
      this.log.provider.log.warn("cannot erase the dead letters that an earlier release purged", {
        channel: this.log.name,
        error: errorText(error),
      });
    }
  }

  /**
   * Takes dead letters off the list that were erased with their topic. They are gone even if the note
   * cannot be stored, so that is only logged. The floor stays, because a reader that asks for a place
   * below it is refused.
   */
  closeErased(erased: OffsetRanges): Promise<void> {
    return this.#changes.run(() => this.#closeErased(erased));
  }

  async #closeErased(erased: OffsetRanges): Promise<void> {
    if (erased.length === 0) return;
    this.#closed = this.#stillStored(unite(this.#closed, erased));
    await this.#notes.write(this.#closed, [], true).catch((error) =>
      this.log.provider.log.warn("cannot note which dead letters were erased", {
        channel: this.log.name,
        error: errorText(error),
      })
    );
  }

  /**
   * Like `batches`, without the erased letters that are still open, as after a kill. It closes those.
   */
  async *shown(first = 0, last = Infinity): AsyncIterable<readonly StoredRecord[]> {
    const erased: OffsetRange[] = [];
    try {
      for await (const batch of this.batches(first, last)) {
        yield batch.filter(({ offset, message }) => {
          const isErased = message.topic === ERASED_TOPIC && !isLost(message);
          if (isErased) erased.push([offset, offset + 1]);
          return !isErased;
        });
      }
    } finally {
      await this.closeErased(erased);
    }
  }

  count(from = 0, end = Infinity): number {
    return sizeOf(this.#open(from, end));
  }

  #open(from: Offset, end: Offset): OffsetRange[] {
    from = Math.max(from, this.log.store.floor());
    end = Math.min(end, this.log.store.next());
    const open: OffsetRange[] = [];
    for (const closed of [...this.#closed, [end, end]]) {
      if (from < Math.min(closed[0], end)) open.push([from, Math.min(closed[0], end)]);
      from = Math.max(from, closed[1]);
    }
    return open;
  }

  /**
   * The offsets in each batch are consecutive.
   * @throws StorageFailure
   */
  async *batches(first = 0, last = Infinity): AsyncIterable<readonly StoredRecord[]> {
    const pace = new Pace(this.clock);
    for (let [from, end] of this.#open(first, last + 1)) {
      while (from < end) {
        await pace.yieldIfDue();
        const read = await this.log.store.readFrom(from, Math.min(BATCH, end - from), BATCH_BYTES);
        if (read.belowFloor) from = read.floor;
        else if (read.records.length === 0) break;
        else {
          from = read.records.at(-1)!.offset + 1;
          yield read.records;
        }
      }
    }
  }

  jobOf(deadLetter: Message): Message {
    const headers = deadLetter.headers.filter(([name]) => !name.startsWith("saguin-dlq-"));
    return { ...deadLetter, topic: jobTopic(this.filter, deadLetter.topic), headers };
  }

  /**
   * Puts dead letters back in the queue as new jobs. One transaction stores a job and marks its
   * dead letter as handled. A crash therefore neither loses nor duplicates the job.
   * @param only the offset of one dead letter, or undefined for all unhandled dead letters
   * @throws StorageFailure
   */
  retry(only: Offset | undefined, done: (count: number) => void): Promise<void> {
    return this.#changes.run(async () => {
      for await (const deadLetters of this.batches(only, only)) {
        await this.#enqueue(deadLetters, done);
      }
      await this.#trim(this.#closed);
    });
  }

  async #enqueue(
    deadLetters: readonly StoredRecord[],
    done: (count: number) => void,
  ): Promise<void> {
    const { store } = this.queue;
    const timestamp = this.clock.wall();
    const whole = deadLetters.filter(({ message }) => message.topic !== ERASED_TOPIC);
    const jobs = whole.map(({ message }): MessageRecordRow => (
      { kind: "enqueue", store, message: renewed(this.jobOf(message), timestamp), offset: 0 }
    ));
    try {
      await this.#store(
        this.#closing([deadLetters[0].offset, deadLetters.at(-1)!.offset + 1]),
        jobs,
      );
    } catch (error) {
      const full = error instanceof StorageFailure && error.kind === "full";
      if (!full || deadLetters.length === 1) throw error;
      // Split the batch, so that a queue with a size limit takes as many jobs as fit.
      await this.#enqueue(deadLetters.slice(0, deadLetters.length >> 1), done);
      return await this.#enqueue(deadLetters.slice(deadLetters.length >> 1), done);
    }
    for (const { offset, message } of jobs) this.queue.recorded(offset, message);
    done(jobs.length);
  }

  /**
   * Deletes unhandled dead letters, also for the readers that have not had them, and returns their
   * number. A retried letter stays for those readers.
   * @param only the offset of one dead letter, or undefined for all unhandled dead letters
   * @throws StorageFailure
   */
  purge(only: Offset | undefined): Promise<number> {
    return this.#changes.run(async () => {
      const range: OffsetRange = only === undefined ? [0, this.log.store.next()] : [only, only + 1];
      const open = this.#open(...range);
      const count = sizeOf(open);
      if (count === 0) return 0;
      // Delete records first, because a full provider has no space for the note.
      await this.#trim(this.#closing(range));
      if (range[1] <= this.log.store.floor()) return count;
      for (const part of open) await eraseRange(this.log, part);
      this.log.purged = this.#stillStored(unite(this.log.purged, open));
      await this.#closeErased([range]);
      return count;
    });
  }

  /** No reader is owed a dead letter below this offset. */
  get #firstOwed(): Offset {
    const { store, consumers } = this.log;
    let first = store.lowestPosition() || Infinity;
    for (const { position } of consumers.values()) first = Math.min(first, position);
    return first;
  }

  #stillStored(ranges: OffsetRanges): OffsetRanges {
    return ranges.filter(([, end]) => end > this.log.store.floor());
  }

  #closing(range: OffsetRange): OffsetRanges {
    const merged = this.#stillStored(unite(this.#closed, [range]));
    // Only an erasure leaves more ranges than the limit, and it must not stop the work on the rest.
    const isWithin = merged.length <= MOST_RANGES || this.#closed.length > MOST_RANGES;
    if (isWithin || range[0] <= this.log.store.floor()) return merged;
    const reason =
      `${MOST_RANGES} gaps lie between the open dead letters; deal with the oldest first`;
    throw new StorageFailure("full", reason);
  }

  async #store(
    closed: OffsetRanges,
    jobs: readonly MessageRecordRow[],
  ): Promise<void> {
    await this.#notes.write(closed, jobs);
    this.#closed = closed;
  }

  async #trim(closed: OffsetRanges): Promise<void> {
    const { store } = this.log;
    for (const pace = new Pace(this.clock);; await pace.yieldIfDue()) {
      const floor = store.floor();
      let end = closed.findLast(([from]) => from <= floor)?.[1] ?? floor;
      end = Math.min(end, floor + BATCH, this.#firstOwed);
      if (end <= floor) return;
      await store.removeMany(Array.from({ length: end - floor }, (_, i) => floor + i), ARE_HANDLED);
      if (store.floor() === floor) return;
      this.log.trimmed();
    }
  }
}
