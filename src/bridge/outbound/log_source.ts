import { AppendCursor, type ReadChannel } from "../../broker/channels/append_cursor.ts";
import { saveTo, StoredPosition } from "../../broker/channels/stored_position.ts";
import type { Nanoseconds } from "../../platform/clock.ts";
import { Fifo } from "../../platform/fifo.ts";
import { type Offset, ownedMessage, type StoredRecord } from "../../storage/record.ts";
import type { BridgeLane } from "./lane.ts";
import { type BridgeSource, BYTES_IN_HAND, type OutboundRule } from "./rule.ts";
import { ReadSize } from "./read_size.ts";

/** Records beyond the window that are in hand, so that the next read runs while they are sent. */
const READ_AHEAD = 256;
/** A payload is a view of its whole read, and is copied where that would keep more than this alive. */
const SHARED_BYTES = 64 * 1024;

/** A log that a rule reads: an append channel, or its kept broadcasts. */
export interface Readable {
  readonly channel: ReadChannel;
  /** Where a rule without a position begins. */
  readonly start: Offset;
  readonly perishable: boolean;
  /** Records from `position` up to `floor` were removed before they were read. */
  readonly passed: (position: Offset, floor: Offset) => void;
}

interface TakenRecord {
  readonly offset: Offset;
  readonly timestamp: Nanoseconds;
  done: boolean;
}

/**
 * Sends a log from a stored position. No more than one window of records is taken beyond what is
 * stored, so that a crash repeats no more than that.
 *
 * ```
 * stored | #unstored | position, #open | #read | #cursor ... end of the log
 * ```
 */
export class LogSource implements BridgeSource {
  /** Acknowledged without a gap. */
  readonly #unstored = new Fifo<Offset>();
  /** In the lane, or acknowledged behind one that is. */
  readonly #open = new Fifo<TakenRecord>();
  readonly #read = new Fifo<StoredRecord>();
  readonly #position: StoredPosition;
  readonly #cursor: AppendCursor;
  readonly #readSize: ReadSize;
  /** Of payloads that are read or in the lane. */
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
      // Sending waits for these writes, so none of them may queue behind those of idle sessions.
      save: (standing) => save(standing, "answering"),
      // A full disk must not stop the records from leaving it, so a failed write opens the window too.
      tried: (offset) => {
        while ((this.#unstored.peek() ?? offset) < offset) this.#unstored.shift();
        this.fill();
      },
    }, drain);
  }

  /** @throws StorageFailure */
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

  /** The position as a restart would find it. */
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
    // A loss is reported when it happens, not when the link returns.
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

  /** Sends and reads what there is room for. */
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

  /** Once for all the answers of one read, so that they share one write of the position. */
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
    // A store in memory answers at once, and a long stretch of other topics would hold the loop.
    if (this.#read.length === 0) await new Promise((resolve) => setImmediate(resolve));
    this.#reading = false;
    if (good) this.fill();
  }
}
