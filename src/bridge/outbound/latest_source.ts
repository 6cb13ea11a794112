import { setImmediate as nextTurn } from "node:timers/promises";
import type { LatestChannel } from "../../broker/channels/latest/channel.ts";
import { StoredPosition } from "../../broker/channels/append/stored_position.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
} from "../../storage/record.ts";
import { VALUE_POSITION } from "../../storage/notes/bridge_kinds.ts";
import { Note } from "../notes.ts";
import type { BridgeLane } from "./lane.ts";
import { type BridgeSource, BYTES_IN_HAND, type OutboundRule } from "./rule.ts";
import { Erasures } from "../../broker/erasures.ts";
import { UnflushedChanges, type ValueChange } from "./unflushed_changes.ts";
import { flushedEnd } from "../../storage/contract.ts";

const SCAN_PAGE = 256;
/**
 * A rule keeps this many unsent values in memory. Of further or large ones it remembers only the topic,
 * and reads the value from storage just before sending it.
 */
const VALUES_IN_HAND = 1_024;
const SMALL_BYTES = 4_096;

/**
 * Forwards a `latest` channel to a remote broker. When a topic changes, only its newest value is
 * sent. The lowest unacknowledged offset is stored, so that unsent changes are found again after a
 * restart. A change is sent only after its flush.
 */
export class LatestSource implements BridgeSource {
  /** The changes that wait to be sent, by topic, in offset order. */
  readonly #waiting = new Map<string, ValueChange>();
  /** Kept between calls, because a new iterator would have to skip all deleted entries again. */
  #turn = this.#waiting.entries();
  readonly #sending = new Map<string, ValueChange>();
  readonly #unflushed = new UnflushedChanges();
  readonly #position: StoredPosition;
  #next: Offset;
  #bytes = 0;
  #reading = false;

  private constructor(
    private readonly rule: OutboundRule,
    private readonly channel: LatestChannel,
    readonly lane: BridgeLane,
    note: Note<Offset>,
    stored: Offset,
    private readonly waits: () => boolean,
  ) {
    this.#next = channel.store.next();
    this.#position = new StoredPosition({
      label: `${rule.reader} on ${channel.name}`,
      stored: { offset: stored },
      current: () => ({ offset: this.#oldest?.offset ?? this.#next }),
      save: ({ offset }) => note.write(offset),
    }, rule.deps.context.drain);
  }

  /**
   * @param inherited if set, replaces the stored read position. After a configuration change, a new
   *   rule thus continues where the old rule stopped.
   * @param waits returns true while forwarding must pause. The bridge may still have older messages
   *   on the same topics in a buffer, and must send those first.
   * @throws StorageFailure
   */
  static async open(
    rule: OutboundRule,
    channel: LatestChannel,
    lane: BridgeLane,
    inherited: Offset | undefined,
    waits: () => boolean,
  ): Promise<LatestSource> {
    const note = new Note(channel.provider, VALUE_POSITION, rule.reader, channel.name);
    const stored = await note.read();
    const source = new LatestSource(rule, channel, lane, note, stored ?? 0, waits);
    // After a reload, values may change during the scan. These changes are queued after the scan.
    let early: [Offset, Message][] | undefined = [];
    const watcher = (offset: Offset, message: BorrowedMessage) => {
      if (early === undefined) source.changed(offset, message);
      else early.push([offset, ownedMessage(message)]);
    };
    channel.watchers.push(watcher);
    rule.closers.push(() => channel.watchers.splice(channel.watchers.indexOf(watcher), 1));
    const from = inherited ?? stored;
    if (from !== undefined && from < channel.store.next()) await source.#recover(from);
    for (const [offset, message] of early) source.changed(offset, message);
    early = undefined;
    await rule.guarded(channel.name, () => source.#position.flush("answering"));
    return source;
  }

  async #recover(from: Offset): Promise<void> {
    const found: [string, ValueChange][] = [];
    const erasures = Erasures.from(this.channel.store);
    const scan = this.channel.store.scan(this.rule.filter, from, true);
    for (let page; (page = await scan.next(SCAN_PAGE)).length > 0;) {
      for (const { offset, message, message: { topic, timestamp } } of page) {
        if (this.channel.holds(topic) && this.rule.takes(message)) {
          found.push([topic, { offset, timestamp, message: undefined, erasures }]);
        }
      }
    }
    found.sort(([, a], [, b]) => a.offset - b.offset);
    for (const [topic, change] of found) {
      const end = change.offset + 1;
      if (end <= flushedEnd(this.channel.store)) this.#waiting.set(topic, change);
      else this.#awaitFlush(topic, change, end);
    }
  }

  get bytes(): number {
    return this.#bytes;
  }

  get lag(): number {
    return this.#waiting.size + this.#sending.size + this.#unflushed.size;
  }

  pendingTopics(): ReadonlySet<string> {
    return new Set([...this.#waiting.keys(), ...this.#sending.keys(), ...this.#unflushed.topics()]);
  }

  holds(topic: string): boolean {
    return this.#waiting.has(topic) || this.#sending.has(topic) || this.#unflushed.has(topic);
  }

  get since(): Nanoseconds | undefined {
    return this.#oldest?.timestamp;
  }

  get #oldest(): ValueChange | undefined {
    let oldest = this.#waiting.values().next().value ?? this.#unflushed.oldest;
    for (const change of this.#sending.values()) {
      if (oldest === undefined || change.offset < oldest.offset) oldest = change;
    }
    return oldest;
  }

  /**
   * @param offset the storage offset of the change. It is 0 if the change deletes a topic that had
   *   no local value. Such a deletion is still sent, because the remote broker may have a value.
   */
  changed(offset: Offset, message: BorrowedMessage): void {
    const { topic, timestamp, payload } = message;
    if (!this.rule.takes(message)) return this.#forget(topic);
    const others = this.#waiting.size - Number(this.#waiting.has(topic)) + this.#unflushed.size;
    const inHand = others < VALUES_IN_HAND && payload.length <= SMALL_BYTES;
    if (offset === 0 && !inHand) {
      this.#forget(topic);
      return this.rule.deps.notSent(
        "live_queue_full",
        topic,
        "it deletes nothing, and much waits",
      );
    }
    this.#next = Math.max(this.#next, offset + 1);
    const { store } = this.channel;
    const change = {
      offset: offset || this.#next,
      timestamp,
      message: inHand ? ownedMessage(message) : undefined,
      erasures: Erasures.from(store),
    };
    if (this.#unflushed.size === 0 && this.#next <= flushedEnd(store)) this.#queue(topic, change);
    else this.#awaitFlush(topic, change, this.#next, message);
  }

  #forget(topic: string): void {
    this.rule.deps.unsent.superseded += Number(this.#waiting.delete(topic)) +
      this.#unflushed.delete(topic);
  }

  #awaitFlush(topic: string, change: ValueChange, end: Offset, message?: BorrowedMessage): void {
    if (this.#unflushed.add(topic, change, end, message)) this.rule.deps.unsent.superseded++;
    this.channel.store.flushed?.onceAdvanced(this.#flushed);
  }

  readonly #flushed = () => {
    const { store } = this.channel;
    for (const { topic, change, message } of this.#unflushed.take(flushedEnd(store))) {
      this.#queue(topic, { ...change, message });
      // A value that cannot leave at once stays in memory only if it would have without the wait.
      if (message !== change.message && this.#waiting.has(topic)) this.#waiting.set(topic, change);
    }
    if (this.#unflushed.size > 0) store.flushed?.onceAdvanced(this.#flushed);
  };

  #queue(topic: string, change: ValueChange): void {
    if (this.#waiting.delete(topic)) this.rule.deps.unsent.superseded++;
    this.#waiting.set(topic, change);
    this.tick();
  }

  tick(): void {
    for (let rounds = 0; rounds < 2 && this.#hasRoom;) {
      const next = this.#turn.next();
      if (next.done) {
        this.#turn = this.#waiting.entries();
        rounds++;
      } else if (!this.#sending.has(next.value[0])) {
        const [topic, change] = next.value;
        if (change.message !== undefined) this.#send(topic, change, change.message);
        // Storage has only the newest value of a topic.
        else if (!this.#unflushed.has(topic)) void this.#fetch(topic, change);
      }
    }
  }

  /** While the bridge is disconnected, values stay queued, where newer values can replace them. */
  get #hasRoom(): boolean {
    const { settings, connected, probing, stopped } = this.rule.deps;
    // Raise the limit while the peer refuses some topics, so that they do not block the others.
    const most = settings.receiveMaximum + (this.lane.reason === undefined ? 0 : VALUES_IN_HAND);
    return (connected || probing) && !stopped && !this.#reading && this.#sending.size < most &&
      this.#bytes < BYTES_IN_HAND && !this.waits();
  }

  async #fetch(topic: string, change: ValueChange): Promise<void> {
    this.#reading = true;
    const good = await this.rule.guarded(this.channel.name, async () => {
      const record = await this.channel.store.get(topic);
      if (this.#waiting.get(topic) !== change) return;
      // If the offsets differ, `changed` is about to be called with a newer value that replaces
      // this one.
      if (record === undefined || record.offset === change.offset) {
        this.#send(topic, change, record?.message);
      }
    });
    await nextTurn();
    this.#reading = false;
    if (good) this.tick();
  }

  #send(topic: string, change: ValueChange, value: Message | undefined): void {
    this.#waiting.delete(topic);
    this.#position.touch();
    const { unsent } = this.rule.deps;
    if (value === undefined) return void unsent.expired++;
    const dropIfRemoved = () => {
      const isRemoved = this.channel.isPast(value) ||
        change.erasures.hasValue(value, change.offset);
      if (isRemoved) unsent.expired++;
      return isRemoved;
    };
    if (dropIfRemoved()) return;
    const message = this.rule.addressed(value);
    if (message === undefined) return;
    this.#sending.set(topic, change);
    this.#bytes += message.payload.length;
    const done = () => {
      this.#sending.delete(topic);
      this.#bytes -= message.payload.length;
      this.#position.touch();
      this.tick();
    };
    this.lane.add({
      message,
      perishable: false,
      done,
      dropIfRemoved,
      refusedForGood: () => this.rule.deps.losses.add("refused", topic),
      outdated: () => this.#waiting.has(topic),
    });
  }
}
