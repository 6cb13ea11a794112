import { setImmediate as nextTurn } from "node:timers/promises";
import { type ReaderPosition } from "../../broker/channels/append/acknowledged.ts";
import {
  AppendCursor,
  isTrimmed,
  type ReadChannel,
  trimmedBelow,
} from "../../broker/channels/append/cursor.ts";
import { saveTo, StoredPosition } from "../../broker/channels/append/stored_position.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import { Fifo } from "../../platform/collections/fifo.ts";
import type { Provider } from "../../storage/contract.ts";
import { type OffsetRanges, rangesOf, subtract } from "../../storage/logs/offset_ranges.ts";
import { type Offset, ownedMessage, type StoredRecord } from "../../storage/record.ts";
import { orderKeyOf } from "../../topics/presence_order.ts";
import { LogLosses } from "../losses/log_losses.ts";
import type { LossCause } from "../losses/tally.ts";
import { HeldTopics } from "./held_topics.ts";
import type { BridgeLane, Parcel } from "./lane.ts";
import type { PeerRefusal } from "./parking.ts";
import { type BridgeSource, BYTES_IN_HAND, type OutboundRule } from "./rule.ts";
import { coalesced } from "../../platform/async/coalesced.ts";
import { ReadSize } from "./read_size.ts";
import { SentStream } from "./sent_stream.ts";
import { Erasures } from "../../broker/erasures.ts";
import { RemovedRecords } from "../../broker/channels/append/removed_records.ts";
import type { ReaderTopics, Unread } from "../../broker/channels/append/unread.ts";

/** The number of records that are read ahead, so that reading overlaps with sending. */
const READ_AHEAD = 256;
/**
 * A queued payload is copied if it is part of a read buffer larger than this many bytes. Otherwise
 * the payload would keep the whole buffer in memory.
 */
const SHARED_BYTES = 64 * 1024;

/** Either an `append` channel or a rule's buffer (the `keep` setting). */
export interface Readable {
  readonly channel: ReadChannel;
  readonly provider: Provider;
  /** The offset at which a bridge rule starts to read if it has no stored read position. */
  readonly start: Offset;
  /** True if the rule was configured before this start, so that it should have a position. */
  readonly isOfKnownRule?: boolean;
  /** Set if the rule takes topics over from another at this start. That one had come this far. */
  readonly takenFrom?: Offset | undefined;
  readonly perishable: boolean;
  /** True if records may leave before their flush. Only a buffer can allow that, since no peer notes its offsets. */
  readonly sendsUnflushed?: boolean;
  /** True if the log also takes topics that the rule does not carry. */
  readonly hasOthers?: boolean;
  /** Returns true while older, buffered messages on the same topics must be sent first. */
  readonly waits?: () => boolean;
  /** Returns the offset from which on records must wait for older messages that are not in the log. */
  readonly sendsBelow?: () => Offset;
  /** Called after records have been acknowledged or dropped. */
  readonly answered?: () => void;
  /** Returns why the log has last lost its oldest records. */
  readonly causeOfTrimming: () => LossCause;
  /** Called when the records from `position` up to `floor` were deleted before they were read. */
  readonly passed: (position: Offset, floor: Offset) => void;
  /** Called when the records from `start` up to `end` were lost to damage. */
  readonly passedGap: (start: Offset, end: Offset) => void;
  /** Called when `count` records of a topic were deleted while they waited for a retry. */
  readonly lost: (topic: string, count: number) => void;
}

/** A record that is ready for the peer. `topic` is its topic on this broker. */
interface ReadRecord extends StoredRecord {
  readonly topic: string;
  readonly erasures: Erasures;
}

interface TakenRecord {
  readonly offset: Offset;
  readonly topic: string;
  readonly timestamp: Nanoseconds;
  readonly bytes: number;
  readonly erasures: Erasures;
  /** True once it has been on its way, so that it may still arrive after its deletion. */
  hasLeft: boolean;
  done: boolean;
}

/**
 * Forwards a stored message log to the remote broker, and saves its progress as a read position.
 * After a restart, forwarding resumes at the saved position.
 *
 * A crash causes the records after that position to be sent again. To limit these duplicates, the
 * bridge sends at most Receive Maximum records beyond the saved position. It sends only flushed
 * records, because the peer remembers their offsets.
 */
export class LogSource implements BridgeSource {
  /** The acknowledged offsets that the stored read position does not include yet. */
  readonly #unstored = new Fifo<Offset>();
  /** In offset order. A record leaves the list when it and all earlier records are acknowledged. */
  readonly #open = new Fifo<TakenRecord>();
  readonly #read = new Fifo<ReadRecord>();
  readonly held: HeldTopics;
  /** It stays empty for a buffer, which cannot send anything again. */
  readonly stream: SentStream;
  /** The offset after the last record that was queued for sending. */
  queuedTo: Offset;
  readonly #position: StoredPosition;
  readonly #cursor: AppendCursor;
  readonly #removed: RemovedRecords;
  readonly losses: LogLosses;
  readonly #readSize: ReadSize;
  /** The total payload bytes of the records that are read ahead or being sent. */
  #bytes = 0;
  #reading = false;
  /**
   * The last run of queued records that were removed. The label of the next record covers them, or the
   * peer would seem to have lost them after a restore.
   */
  #dropped: { readonly from: Offset; readonly to: Offset } | undefined;

  private constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    readonly lane: BridgeLane,
    stored: ReaderPosition | undefined,
  ) {
    const { reader, deps: { losses, context: { clock, drain } } } = rule;
    const filters = [rule.filter];
    this.#cursor = new AppendCursor(
      log.channel,
      stored?.offset ?? log.start,
      () => filters,
      (position, floor) => {
        log.passed(position, floor);
        this.losses.addUnread(log.causeOfTrimming(), [[position, floor]]);
      },
      (start, end) => {
        log.passedGap(start, end);
        this.losses.addUnread("damage", [[start, end]]);
      },
    );
    this.#cursor.flushedOnly = !log.sendsUnflushed;
    this.losses = new LogLosses(rule, log, stored?.offset);
    this.#removed = new RemovedRecords(log.channel, log.passed);
    this.#readSize = new ReadSize(rule.deps.context);
    this.queuedTo = this.position;
    this.stream = new SentStream(rule, log, this);
    this.held = new HeldTopics(rule, log, lane, this.stream);
    const save = saveTo(log.channel.store, reader, clock);
    this.#position = new StoredPosition({
      label: `${reader} on ${log.channel.store.channel}`,
      stored: stored ?? { offset: 0 },
      current: () => ({ offset: this.position }),
      // Sending waits for these writes, so they get priority over the writes of idle sessions.
      save: (position) =>
        this.held.storeWith(async () => {
          losses.saveWithPosition();
          await Promise.all([this.stream.save(), save(position, "answering")]);
        }),
      // A failed write also advances the window, so that records are still forwarded when the disk
      // is full.
      tried: (offset) => {
        while ((this.#unstored.peek() ?? offset) < offset) this.#unstored.shift();
        this.fill();
      },
    }, drain);
  }

  /** @throws StorageFailure */
  static async open(rule: OutboundRule, log: Readable, lane: BridgeLane): Promise<LogSource> {
    const stored = await log.channel.store.position(rule.reader);
    const source = new LogSource(rule, log, lane, stored);
    await source.stream.load(stored?.offset);
    await source.held.load(source.position);
    await rule.guarded(log.channel.store.channel, () => source.#position.flush("answering"));
    return source;
  }

  /** The lowest unacknowledged offset. Held records do not count, since `held` tracks them. */
  get position(): Offset {
    return (this.#open.peek() ?? this.#read.peek())?.offset ?? this.#cursor.at;
  }

  /** The records beyond `position` that are acknowledged, or left to `held`. */
  get doneAhead(): OffsetRanges {
    return rangesOf([...this.#open.values().filter(({ done }) => done)]);
  }

  /** Forwarding resumes from this offset after a restart. */
  get stored(): Offset {
    return this.#position.stored.offset;
  }

  /** The lowest offset that has not been read from the log yet. */
  get unread(): Offset {
    return this.#cursor.at;
  }

  get lag(): number {
    return this.#open.length + this.#read.length + this.held.records +
      Math.max(0, this.log.channel.end - this.#cursor.at);
  }

  get backlog(): Unread {
    const sending = this.#open.values().reduce((sum, { done }) => sum + Number(!done), 0);
    return {
      open: sending + this.#read.length + this.held.records,
      from: this.unread,
      done: [],
    };
  }

  get topics(): ReaderTopics {
    const { rule } = this;
    return {
      filters: [rule.filter],
      gets: (message) => rule.carries(message.topic) && rule.mayLeave(message),
      // A refill passes over the records that the peer still has.
      sure: this.stream.progress.loss === undefined,
    };
  }

  get since(): Nanoseconds | undefined {
    return this.held.since ?? this.unheldSince;
  }

  /** The publish time of the oldest waiting record whose topic is not held. */
  get unheldSince(): Nanoseconds | undefined {
    return (this.#open.peek() ?? this.#read.peek()?.message)?.timestamp;
  }

  /**
   * Records that are already in flight may still reach the remote broker.
   * @throws StorageFailure
   */
  async seek(offset: Offset, moving?: () => void): Promise<void> {
    await this.#position.seek({ offset }, () => {
      moving?.();
      const sentTo = this.held.all.reduce((to, held) => Math.min(to, held.offset), this.position);
      if (offset < sentTo) this.losses.settle([[offset, sentTo]]);
      this.#dropped = undefined;
      this.queuedTo = offset;
      this.lane.clear();
      this.held.clear();
      for (const queue of [this.#unstored, this.#open, this.#read]) queue.clear();
      this.#bytes = 0;
      this.#cursor.drop();
      this.#cursor.moveTo(offset);
    });
    this.fill();
    await Promise.all([this.held.store(), this.rule.deps.losses.save()]);
  }

  /**
   * Moves past the records that the rule does not carry, before retention deletes those below `below`.
   * @throws StorageFailure
   */
  async skipOthers(below: Offset): Promise<void> {
    const { rule } = this;
    const carries = ({ message }: StoredRecord) => rule.carries(message.topic);
    await this.#cursor.skipOthers(below, () => !rule.deps.stopped, carries);
    if (!rule.deps.stopped) await this.#position.storeIfBelow(below);
  }

  tick(): void {
    this.held.tick();
    this.stream.tick();
    this.fill();
    // Report records lost to retention at once, even while the link is down.
    if (!this.#reading) this.#cursor.stepToFloor(this.log.channel.store.floor());
    this.#countTrimmedInHand();
    this.losses.forgetBelow(Math.min(this.position, this.stored));
    if (this.position !== this.stored) this.#position.touch();
  }

  /** These records are dropped only when their turn comes, which it does not while the link is down. */
  #countTrimmedInHand(): void {
    const { channel } = this.log;
    if (!isTrimmed(channel, this.position)) return;
    const end = Math.min(trimmedBelow(channel), this.unread);
    const open = [...this.#open.values().filter(({ done }) => !done)];
    const unsent = [...open.filter(({ hasLeft }) => !hasLeft), ...this.#read.values()];
    this.#countTrimmed(unsent.filter(({ offset }) => offset < end));
    // A restart could not tell the records of other topics in between from lost ones.
    const onTheirWay = rangesOf(open.filter(({ hasLeft }) => hasLeft));
    this.losses.settle(subtract([[this.position, end]], onTheirWay));
  }

  #countTrimmed(records: readonly Pick<ReadRecord, "topic" | "offset" | "erasures">[]): void {
    const lost = records.filter(({ topic, offset, erasures }) => !erasures.has(topic, offset));
    this.losses.add(this.log.causeOfTrimming(), rangesOf(lost));
  }

  close(): void {
    this.#cursor.drop();
    this.#position.touch();
  }

  get bytes(): number {
    return this.#bytes;
  }

  get #wantsMore(): boolean {
    return this.#read.length < READ_AHEAD && this.#bytes < BYTES_IN_HAND;
  }

  #keep({ offset, message: stored }: StoredRecord): void {
    if (!this.stream.wants(stored.topic, offset)) return;
    const message = this.rule.takes(stored) ? this.rule.addressed(stored) : undefined;
    if (message === undefined) return;
    const pins = message.payload.buffer.byteLength > SHARED_BYTES;
    this.#read.push({
      offset,
      topic: stored.topic,
      erasures: Erasures.from(this.log.channel.store),
      message: pins ? ownedMessage(message) : message,
    });
    this.#bytes += message.payload.length;
  }

  fill(): void {
    const { settings: { receiveMaximum: window }, stopped } = this.rule.deps;
    if (stopped || this.log.waits?.()) return;
    const below = this.log.sendsBelow?.() ?? Infinity;
    for (let record;;) {
      const isNextDue = this.#read.length > 0 && this.#read.peek()!.offset < below;
      if (isNextDue && this.#unstored.length + this.#open.length < window) {
        this.#send(this.#read.shift()!);
      } else if (!this.#reading && this.#wantsMore && (record = this.#cursor.peek())) {
        this.#cursor.moveTo(record.offset + 1);
        this.#keep(record);
      } else break;
    }
    if (this.#unstored.length * 2 >= window) this.#position.hurry();
    if (!this.#reading && this.#wantsMore && this.#cursor.behind) void this.#fetch();
    this.#cursor.awaitsFlush(this.#flushed);
  }

  readonly #flushed = () => this.fill();

  #send({ offset, topic, message, erasures }: ReadRecord): void {
    const { timestamp, payload: { length: bytes } } = message;
    const taken = { offset, topic, timestamp, bytes, erasures, hasLeft: false, done: false };
    const dropIfRemoved = () => {
      if (!this.#removed.drops(topic, offset, erasures)) return false;
      this.#countTrimmed([taken]);
      return true;
    };
    if (this.held.takes(topic, offset) || dropIfRemoved()) {
      this.#bytes -= bytes;
      return this.#position.touch();
    }
    this.#open.push(taken);
    let from = this.queuedTo;
    const spanStart = () => from = this.#dropped?.to === from ? this.#dropped.from : from;
    this.queuedTo = offset + 1;
    const parcel: Parcel = {
      message,
      perishable: this.log.perishable,
      done: () => this.#done(taken, parcel),
      dropIfRemoved: () => {
        taken.hasLeft = true;
        if (!dropIfRemoved()) return false;
        this.#dropped = { from: spanStart(), to: offset + 1 };
        return true;
      },
      refusedForGood: () => this.losses.add("refused", rangesOf([taken])),
      step: () => this.stream.step(topic, offset, offset + 1 - spanStart(), false),
      isHistory: this.stream.progress.isHistory(topic, offset),
      takeBack: (refusal) => refusal ? this.#hold(topic, refusal) : this.#handOver(taken),
    };
    this.lane.add(parcel);
  }

  #done(taken: TakenRecord, parcel?: Parcel): void {
    taken.done = true;
    this.stream.finished(taken.offset, parcel);
    this.#bytes -= taken.bytes;
    while (this.#open.peek()?.done) this.#unstored.push(this.#open.shift()!.offset);
    this.#answered();
  }

  /** Returns false if too many topics already wait for a retry. */
  #hold(topic: string, refusal: PeerRefusal): boolean {
    const records = Array.from({ length: this.#open.length }, (_, at) => this.#open.at(at)!)
      .filter((each) => orderKeyOf(each.topic) === orderKeyOf(topic));
    const unsent = records.filter(({ done }) => !done);
    const accepted = records.filter(({ done, offset }) => done && offset > unsent[0].offset);
    if (!this.held.hold(topic, unsent[0], accepted.map(({ offset }) => offset), refusal)) {
      return false;
    }
    for (const taken of unsent) this.#handOver(taken);
    return true;
  }

  /** Returns true if the record was passed on or was finished, so the caller must not send it. */
  #handOver(taken: TakenRecord): boolean {
    if (!taken.done && this.held.takes(taken.topic, taken.offset)) this.#done(taken);
    return taken.done;
  }

  /** It runs once per socket read, so that several acknowledgements share one write. */
  readonly #answered = coalesced(queueMicrotask, () => {
    this.#position.touch();
    this.log.answered?.();
    this.fill();
  });

  async #fetch(): Promise<void> {
    const { rule, log: { channel: { store } } } = this;
    this.#reading = true;
    const good = await rule.guarded(store.channel, async () => {
      await this.#cursor.fetch(this.#readSize.next());
    });
    // Yield to the event loop. A memory store answers at once, so a long run of other topics would
    // block it.
    if (this.#read.length === 0) await nextTurn();
    this.#reading = false;
    if (good) this.fill();
  }
}
