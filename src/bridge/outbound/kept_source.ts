import { Tail } from "../../broker/tail.ts";
import type { AppliedLimits } from "../../broker/deletions/applied_limits.ts";
import type { Copies } from "../../broker/publishing/copies.ts";
import { isExpired } from "../../broker/session/delivery.ts";
import { YIELD_AFTER_MS } from "../../config/unwritten_period.ts";
import { fromMilliseconds, type Nanoseconds } from "../../platform/time/clock.ts";
import { type AppendStore, type Provider, StorageFailure } from "../../storage/contract.ts";
import { rangesOf } from "../../storage/logs/offset_ranges.ts";
import { type BorrowedMessage, type Offset, recordSize } from "../../storage/record.ts";
import type { BufferBypass } from "./bypass.ts";
import type { BridgeLane } from "./lane.ts";
import { LogSource } from "./log_source.ts";
import type { BridgeSource, OutboundRule } from "./rule.ts";
import { UndatedRetention } from "../../broker/undated.ts";

const REMOVED_AT_ONCE = 10_000;
const SCAN = { records: 256, bytes: 256 * 1024 };

/** Where each buffer began when it last gave up room during an outage. All its readers heed that. */
const yieldedBelow = new WeakMap<AppendStore, Offset>();

const TRIM_REASONS = {
  buffer: "more waited than the buffer holds",
  storage: "storage was at its max_bytes, so the default buffer gave up its oldest messages",
  room: "the room of old messages was needed",
};

type TrimCause = keyof typeof TRIM_REASONS;

/** Why each buffer was last trimmed in this run. */
const trimmedFor = new WeakMap<AppendStore, TrimCause>();

function reasonOfTrimming({ settings }: OutboundRule, store: AppendStore): string {
  if (settings.keep?.written) return "more waited than keep";
  const cause = trimmedFor.get(store);
  return cause ? TRIM_REASONS[cause] : "the buffer or its storage had no room before the restart";
}

/** A stored buffer that keeps a bridge's messages during an outage. */
interface OutageBuffer {
  readonly store: AppendStore;
  readonly provider: Provider;
  readonly limits: AppliedLimits;
  /** The offset at which the rule resumes reading, or undefined if it has no position here yet. */
  readonly start: Offset | undefined;
  /** There are several if a configuration change has replaced the buffer's rule with several. */
  readonly readers: LogSource[];
  /** Returns true while this buffer must wait for an older buffer of the same bridge rule. */
  waits(): boolean;
}

/**
 * Buffers a bridge rule's outgoing messages in storage, so that they survive a network outage.
 * Messages that a channel already holds are not buffered again.
 *
 * A message is stored before its publisher gets an acknowledgement. It is deleted after the remote
 * broker has acknowledged it.
 */
export class KeptSource implements BridgeSource {
  /** The number of copies whose publish is not yet accepted or refused. */
  writing = 0;
  #removing = false;

  private constructor(
    private readonly rule: OutboundRule,
    private readonly buffer: OutageBuffer,
    private readonly provider: Provider,
    readonly store: AppendStore,
    private readonly tail: Tail,
    readonly reader: LogSource,
    readonly lane: BridgeLane,
  ) {}

  /** @throws StorageFailure */
  static async open(
    rule: OutboundRule,
    buffer: OutageBuffer,
    lane: BridgeLane,
  ): Promise<KeptSource> {
    const { store, provider } = buffer;
    const tail = new Tail();
    const reader = await LogSource.open(rule, {
      channel: {
        store,
        tail,
        isBuffer: true,
        get yieldedBelow() {
          return yieldedBelow.get(store) ?? 0;
        },
        get end() {
          return buffer.waits() ? 0 : store.next();
        },
      },
      provider,
      start: buffer.start ?? store.floor(),
      perishable: true,
      // QoS 0 causes no flush and would wait for one, and after a failed flush the bypass would stay shut.
      sendsUnflushed: rule.settings.keep?.written === false,
      sendsBelow: () => rule.bypass?.holdsUpFrom ?? Infinity,
      answered: () => rule.bypass?.advance(),
      causeOfTrimming: () => trimmedFor.get(store) ?? "buffer",
      passed: (position, floor) =>
        rule.deps.notSent(
          "keep_full",
          rule.filter,
          reasonOfTrimming(rule, store),
          floor - position,
        ),
      passedGap: (start, end) => rule.deps.lostToDamage(rule.filter, end - start),
      lost: (topic, count) =>
        rule.deps.notSent("keep_full", topic, "a parked topic waited too long", count),
    }, lane);
    buffer.readers.push(reader);
    rule.closers.push(() => reader.close());
    const source = new KeptSource(rule, buffer, provider, store, tail, reader, lane);
    const { bufferTrims } = buffer.limits;
    const trim = (periodMs: number, below: Offset) => source.#trimByAge(periodMs, below);
    bufferTrims.set(store.channel, trim);
    rule.closers.push(() => {
      if (bufferTrims.get(store.channel) === trim) bufferTrims.delete(store.channel);
    });
    return source;
  }

  get lag(): number {
    return this.reader.lag + (this.buffer.waits() ? this.store.next() - this.reader.unread : 0);
  }

  /** The offset that the next stored message gets. */
  get end(): Offset {
    return this.store.next();
  }

  get drained(): boolean {
    return this.reader.position >= this.store.next();
  }

  /**
   * Returns undefined if no unsent message matches one of `filters`. Otherwise the function returns
   * true while the bridge is still sending the messages that were in the buffer at this call.
   * What cannot be read may match. The reader reports that failure when it gets there.
   */
  async backlogOf(filters: readonly string[]): Promise<(() => boolean) | undefined> {
    const { store, reader } = this;
    const end = store.next();
    for (const filter of filters) {
      for (let from = reader.position; from < end;) {
        const page = await store.readMatching(from, [filter], 1, 1).catch(() => undefined);
        if (!page || !page.belowFloor && page.records.length > 0) {
          return () => reader.position < end;
        }
        from = Math.max(from + 1, page.belowFloor ? page.floor : page.next);
      }
    }
    return undefined;
  }

  get bytes(): number {
    return this.reader.bytes;
  }

  get since(): Nanoseconds | undefined {
    return this.reader.since;
  }

  copies(message: BorrowedMessage): Copies {
    const row = { kind: "append" as const, store: this.store, message, offset: 0 };
    return {
      provider: this.provider,
      permanent: true,
      rows: [row],
      bytes: recordSize(message),
      accepted: () => this.#accepted(row.offset, message),
      // If the row was stored despite the refusal, it is sent. A retry by the publisher then causes
      // a duplicate.
      refused: () => {},
    };
  }

  /**
   * Like `copies`, for the default buffer. If the write fails, the message may go past the buffer.
   * @param hasReceipt true if a retry of the publish leaves out the providers that have stored it
   */
  copiesWithBypass(message: BorrowedMessage, way: BufferBypass, hasReceipt: boolean): Copies {
    const { store } = this;
    const row = { kind: "append" as const, store, message, offset: 0 };
    const bypass = way.offer(message, row);
    let writing = 0;
    return {
      provider: this.provider,
      permanent: hasReceipt || undefined,
      rows: [row],
      bytes: recordSize(message),
      bypass,
      begun: () => this.writing += writing = 1,
      accepted: () => {
        this.writing -= writing;
        if (row.offset > 0) this.#accepted(row.offset, message);
      },
      refused: () => {
        this.writing -= writing;
        bypass.cancel();
        if (row.offset === 0 || hasReceipt) return;
        // The publisher will send the message again, so this copy would be a duplicate.
        void this.rule.guarded(`${store.channel} (removal)`, () => store.erase([row.offset]));
      },
      passedOn: () => bypass.passOn(),
    };
  }

  #accepted(offset: Offset, message: BorrowedMessage): void {
    if (!this.buffer.waits()) this.tail.push(offset, message);
    this.reader.fill();
  }

  /** Returns true if the peer has every message below `end`, or its loss has been counted. */
  hasSentBelow(end: Offset): boolean {
    return this.reader.position >= end && this.reader.held.records === 0;
  }

  /** About how much of the provider's `max_bytes` the buffer takes. */
  get footprint(): number {
    const { store, provider, lag } = this;
    // A parked topic holds the floor back, while the messages of the others are deleted.
    return provider.footprint(store.bytes(), Math.min(lag, store.next() - store.floor()));
  }

  /** Drops the oldest messages, to free about so much of `footprint`. The reader counts their loss. */
  async yieldOldest(room: number): Promise<void> {
    const { store, provider, rule } = this;
    const maxBytes = Math.max(1, Math.floor(store.bytes() * (1 - room / this.footprint)));
    await rule.guarded(`${store.channel} (removal)`, async () => {
      // A write to memory cannot wait, so there is no time to look for expired messages.
      if (provider.publishAfter !== undefined) return await this.#trim("storage", 0n, maxBytes);
      trimmedFor.set(store, "storage");
      await store.trim(0n, maxBytes);
    });
    // What was read ahead would wait only in memory, and a crash would lose it long after the cause.
    if (!rule.deps.connected) yieldedBelow.set(store, store.floor());
  }

  tick(): void {
    this.reader.tick();
    if (this.#removing || this.store.floor() === this.store.next()) return;
    this.#removing = true;
    void this.rule.guarded(`${this.store.channel} (removal)`, () => this.#remove())
      .then(() => this.#removing = false);
  }

  async #deliveredBelow(): Promise<Offset> {
    const { readers } = this.buffer;
    if (readers.length === 1) return await this.reader.held.removeDelivered(this.reader.stored);
    return Math.min(...readers.map(({ stored, held }) => held.since === undefined ? stored : 0));
  }

  async #remove(): Promise<void> {
    const { store, rule } = this;
    const end = await this.#deliveredBelow();
    for (let from = store.floor(); from < end && !rule.deps.stopped; from += REMOVED_AT_ONCE) {
      const length = Math.min(REMOVED_AT_ONCE, end - from);
      await store.removeMany(Array.from({ length }, (_, at) => from + at));
    }
    const { keep } = rule.settings;
    if (rule.deps.stopped || keep === undefined || store.floor() === store.next()) return;
    const { retentionBytes } = this.buffer.limits.inBuffer(keep);
    const bytes = keep.store === store.channel ? retentionBytes : undefined;
    await this.#trim("buffer", 0n, bytes);
  }

  async #trimByAge(periodMs: number, below: Offset): Promise<void> {
    const { store, rule: { deps: { context } } } = this;
    const now = context.clock.wall();
    const undated = new UndatedRetention(this.provider, context);
    const kept = Math.min(below, await undated.firstKept(store, now, periodMs));
    // A cutoff from before a step back of the clock would delete everything.
    if (context.clock.wall() < now) return;
    await this.#trim("room", now - fromMilliseconds(periodMs), undefined, kept);
  }

  async #trim(
    cause: TrimCause,
    before: Nanoseconds,
    maxBytes: number | undefined,
    below?: Offset,
  ): Promise<void> {
    const { store, rule: { deps: { context: { clock } } } } = this;
    const excess = store.bytes() - (maxBytes ?? Infinity);
    // `maxBytes` may be the present size, which the next message would exceed.
    if (excess <= 0 && before === 0n) return;
    // The provider reports a failed read. The trim must still make room, and then counts all as lost.
    await this.#settleExpired(before, excess, below).catch((error) => {
      if (!(error instanceof StorageFailure)) throw error;
    });
    // The clock may have been stepped back during that read.
    if (before > 0n && clock.wall() < before + fromMilliseconds(YIELD_AFTER_MS)) return;
    if (this.rule.deps.stopped) return;
    trimmedFor.set(store, cause);
    await store.trim(before, maxBytes, below);
  }

  /** Finds the expired messages among those that a trim is about to take, since they are no loss. */
  async #settleExpired(before: Nanoseconds, excess: number, below = Infinity): Promise<void> {
    const { store, rule: { deps } } = this;
    const { readers } = this.buffer;
    const expired: { offset: Offset }[] = [];
    let oldest = this.since ?? (this.lag > 0 ? 0n : before);
    let from = store.floor();
    while ((excess > 0 || oldest < before) && from < below && !deps.stopped) {
      const onlyAge = excess <= 0 && from === store.floor();
      const page = await store.readFrom(from, onlyAge ? 1 : SCAN.records, SCAN.bytes);
      if (page.belowFloor || page.records.length === 0) break;
      const now = deps.context.clock.wall();
      for (const { offset, message } of page.records) {
        excess -= recordSize(message);
        from = offset + 1;
        oldest = message.timestamp;
        if (!isExpired(message, now)) continue;
        expired.push({ offset });
        for (const { held } of readers) held.expired(message.topic, offset);
      }
    }
    if (expired.length === 0) return;
    for (const { losses } of readers) losses.settle(rangesOf(expired));
  }
}
