import { AppendCursor, type ReadChannel } from "../../broker/channels/append_cursor.ts";
import { saveTo, StoredPosition } from "../../broker/channels/stored_position.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import { Fifo } from "../../platform/fifo.ts";
import { type Offset, ownedMessage, type StoredRecord } from "../../storage/record.ts";
import type { BridgeLane } from "./lane.ts";
import { type BridgeSource, BYTES_IN_HAND, type OutboundRule } from "./rule.ts";
import { ReadSize } from "./read_size.ts";

/**
 * How many records are read ahead of the send window, so that the next read overlaps with sending.
 */
const READ_AHEAD = 256;
/**
 * A payload shares the buffer of the read that returned it. If that buffer is larger than this, the
 * payload is copied so that the buffer can be freed.
 */
const SHARED_BYTES = 64 * 1024;

/**
 * A log that an outbound rule reads: an append channel, or the broadcasts stored for a rule with
 * `keep`.
 */
export interface Readable {
  readonly channel: ReadChannel;
  /** The offset at which a rule starts if it has no stored position. */
  readonly start: Offset;
  readonly perishable: boolean;
  /** Called when the records from `position` up to `floor` were deleted before they were read. */
  readonly passed: (position: Offset, floor: Offset) => void;
}

interface TakenRecord {
  readonly offset: Offset;
  readonly timestamp: Nanoseconds;
  done: boolean;
}

/**
 * Sends the records of a log to the peer, starting at a stored position. At most one window of
 * records is sent past the stored position, so a crash causes at most one window of duplicates.
 *
 * ```
 * stored | #unstored | position, #open | #read | #cursor ... end of the log
 * ```
 */
export class LogSource implements BridgeSource {
  /** The offsets that are acknowledged without a gap but not yet covered by the stored position. */
  readonly #unstored = new Fifo<Offset>();
  /**
   * The records that are being sent, and acknowledged records that follow an unacknowledged one.
   */
  readonly #open = new Fifo<TakenRecord>();
  readonly #read = new Fifo<StoredRecord>();
  readonly #position: StoredPosition;
  readonly #cursor: AppendCursor;
  readonly #readSize: ReadSize;
  /** The total payload bytes of the records that are read ahead or being sent. */
  #bytes = 0;
  #reading = false;
  #planned = false;

  private constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    readonly lane: BridgeLane,
    stored: Offset | undefined,
  ) {
    const { reader, deps: { context: { clock, drain } } } = rule;
    const filters = [rule.filter];
    this.#cursor = new AppendCursor(log.channel, stored ?? log.start, () => filters, log.passed);
    this.#readSize = new ReadSize(rule.deps.context);
    const save = saveTo(log.channel.store, reader, clock);
    this.#position = new StoredPosition({
      label: `${reader} on ${log.channel.store.channel}`,
      stored: { offset: stored ?? 0 },
      current: () => ({ offset: this.position }),
      // Sending waits for these writes, so they get priority over the writes of idle sessions.
      save: (standing) => save(standing, "answering"),
      // A failed write also advances the window, so that records are still forwarded when the disk
      // is full.
      tried: (offset) => {
        while ((this.#unstored.peek() ?? offset) < offset) this.#unstored.shift();
        this.fill();
      },
    }, drain);
  }

  /**
   * Creates a source that starts at the rule's stored position.
   * @throws StorageFailure
   */
  static async open(rule: OutboundRule, log: Readable, lane: BridgeLane): Promise<LogSource> {
    const source = new LogSource(
      rule,
      log,
      lane,
      (await log.channel.store.position(rule.reader))?.offset,
    );
    await rule.guarded(log.channel.store.channel, () => source.#position.flush("answering"));
    return source;
  }

  /** The lowest offset that the peer has not acknowledged. */
  get position(): Offset {
    return (this.#open.peek() ?? this.#read.peek())?.offset ?? this.#cursor.at;
  }

  /** The stored position, from which sending resumes after a restart. */
  get stored(): Offset {
    return this.#position.stored.offset;
  }

  get lag(): number {
    return this.#open.length + this.#read.length +
      Math.max(0, this.log.channel.end - this.#cursor.at);
  }

  get since(): Nanoseconds | undefined {
    return (this.#open.peek() ?? this.#read.peek()?.message)?.timestamp;
  }

  tick(): void {
    this.fill();
    // Report records lost to retention at once, even while the link is down.
    if (!this.#reading) this.#cursor.stepToFloor(this.log.channel.store.floor());
    if (this.position !== this.stored) this.#position.touch();
  }

  get #wantsMore(): boolean {
    return this.#read.length < READ_AHEAD && this.#bytes < BYTES_IN_HAND;
  }

  #keep({ offset, message: stored }: StoredRecord): void {
    const message = this.rule.takes(stored) ? this.rule.addressed(stored) : undefined;
    if (message === undefined) return;
    const pins = message.payload.buffer.byteLength > SHARED_BYTES;
    this.#read.push({ offset, message: pins ? ownedMessage(message) : message });
    this.#bytes += message.payload.length;
  }

  /** Sends records while the window has space, and reads ahead. */
  fill(): void {
    const { settings: { receiveMaximum: window }, stopped } = this.rule.deps;
    if (stopped) return;
    for (let record;;) {
      if (this.#read.length > 0 && this.#unstored.length + this.#open.length < window) {
        this.#send(this.#read.shift()!);
      } else if (!this.#reading && this.#wantsMore && (record = this.#cursor.peek())) {
        this.#cursor.moveTo(record.offset + 1);
        this.#keep(record);
      } else break;
    }
    if (this.#unstored.length * 2 >= window) this.#position.hurry();
    if (!this.#reading && this.#wantsMore && this.#cursor.behind) void this.#fetch();
  }

  #send({ offset, message }: StoredRecord): void {
    const taken = { offset, timestamp: message.timestamp, done: false };
    this.#open.push(taken);
    const done = () => {
      taken.done = true;
      this.#bytes -= message.payload.length;
      while (this.#open.peek()?.done) this.#unstored.push(this.#open.shift()!.offset);
      if (this.#planned) return;
      this.#planned = true;
      queueMicrotask(this.#answered);
    };
    this.lane.add({ message, perishable: this.log.perishable, done });
  }

  /**
   * Runs once for all acknowledgements of one socket read, so that they share one write of the
   * position.
   */
  readonly #answered = () => {
    this.#planned = false;
    this.#position.touch();
    this.fill();
  };

  async #fetch(): Promise<void> {
    const { rule, log: { channel: { store } } } = this;
    this.#reading = true;
    const good = await rule.guarded(store.channel, async () => {
      await this.#cursor.fetch(this.#readSize.next());
    });
    // Yield to the event loop. A memory store answers at once, so a long run of other topics would
    // block it.
    if (this.#read.length === 0) await new Promise((resolve) => setImmediate(resolve));
    this.#reading = false;
    if (good) this.fill();
  }
}
