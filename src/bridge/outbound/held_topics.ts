/**
 * Forwards the topics of a message log that the peer has refused, apart from the other topics.
 *
 * The rule's main reader passes over the records of a held topic, so the rule's read position moves
 * on. A stored note has the offset of the topic's first unsent record. The records stay in the log.
 * When the peer accepts the first record, the topic catches up and returns to the main reader.
 */
import { createHash } from "node:crypto";
import { BRIDGE_NOTES } from "../../config/bridges.ts";
import { type Nanoseconds, NANOSECONDS_PER_MS, toMilliseconds } from "../../platform/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import { Serial } from "../../platform/serial.ts";
import { noted, noteRow, retainedText, storeRows } from "../../storage/notes.ts";
import { type Offset, ownedMessage, type StoredRecord } from "../../storage/record.ts";
import { BRIDGE_MEMORY, type BridgeLane, HOLD_BYTES, type Parcel } from "./lane.ts";
import type { Readable } from "./log_source.ts";
import type { HeldRecords, HoldState, PeerRefusal, TopicHold } from "./parking.ts";
import type { OutboundRule } from "./rule.ts";

/**
 * The maximum number of held topics of one rule in one log. A further refused topic waits in the
 * rule's window, and so it delays the other topics.
 */
const MOST_HELD = 20_000;
/** The maximum number of topics that catch up at the same time. */
const CATCHING_UP = 32;
/** The maximum number of bytes that one topic reads from the log at once. */
const READ_BYTES = 256 * 1024;
const SCAN_PAGE = 256;
const STORAGE_RETRY_MS = 1_000;

/** The stored state of one held topic. */
interface HeldNote {
  /** The topic on this broker. */
  readonly topic: string;
  /** The offset from which the topic's records are unsent. */
  offset: Offset;
  /** The highest offset of the topic that the main reader has passed over. */
  last: Offset;
  /** The offsets after `offset` that the peer has already accepted. */
  accepted: Offset[];
  /** The number of unsent records up to `last`. */
  records: number;
  /** The Unix time in ms at which the first unsent record was published. */
  publishedMs: number;
  hold: HoldState | undefined;
}

interface HeldTopic extends HeldNote {
  /** Set until the peer accepts the refused record. The topic then catches up. */
  hold: TopicHold | undefined;
  /** True if all unsent records are queued, so that the main reader may queue newer records. */
  joined: boolean;
  /** True if retention has deleted unsent records of the topic. */
  trimmed: boolean;
  /** True while records of the topic are being read or sent. */
  running: boolean;
  /** The refusal that ended the current round of sending. */
  refusal: PeerRefusal | undefined;
}

export class HeldTopics {
  /** The number of unsent records of all held topics. */
  records = 0;
  readonly #topics = new Map<string, HeldTopic>();
  /** The topics whose stored note is out of date. */
  readonly #changed = new Set<string>();
  /** True if the read position must not be stored before the notes are stored. */
  #urgent = false;
  /** The topics that the peer accepts again, and that wait for their turn to catch up. */
  readonly #resumed = new Set<HeldTopic>();
  readonly #catchingUp = new Set<HeldTopic>();
  readonly #writes = new Serial();
  readonly #prefix: string;
  /** The offset up to which `removeDelivered` has looked at the log. */
  #cleaned: Offset = 0;

  constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    private readonly lane: BridgeLane,
  ) {
    // The name leaves out the rule, so that a held topic survives an edit of its rule.
    const names = [rule.deps.settings.name, log.channel.store.channel];
    this.#prefix = `held/${names.map(encodeURIComponent).join("/")}/`;
  }

  /**
   * Loads the topics that were held when the broker stopped.
   * @param position the stored read position of the main reader
   * @throws StorageFailure
   */
  async load(position: Offset): Promise<void> {
    const scan = this.log.provider.latest(BRIDGE_NOTES).scan(`${this.#prefix}+`, 0, false);
    for (let page; (page = await scan.next(SCAN_PAGE)).length > 0;) {
      for (const { message } of page) {
        const note = noted(message) as HeldNote;
        if (!this.rule.carries(note.topic)) continue;
        const held = this.#add({ ...note, last: Math.max(note.last, position - 1) });
        if (note.hold === undefined) this.#resumed.add(held);
        else {held.hold = this.lane.parking.restore(
            this.lane,
            held.topic,
            this.#of(held),
            note.hold,
          );}
      }
    }
  }

  #add(note: HeldNote): HeldTopic {
    const fresh = { joined: false, trimmed: false, running: false, refusal: undefined };
    const held = { ...note, ...fresh, hold: undefined };
    this.#topics.set(held.topic, held);
    this.records += held.records;
    return held;
  }

  /**
   * Deletes the delivered records that lie between the records of held topics. Call it only for a
   * log that is the rule's own buffer. Returns the offset below which all records are delivered.
   * @param position the stored read position of the main reader
   * @throws StorageFailure
   */
  async removeDelivered(position: Offset): Promise<Offset> {
    const { store } = this.log.channel;
    let lowest = position;
    for (const { offset } of this.#topics.values()) lowest = Math.min(lowest, offset);
    this.#cleaned = Math.max(this.#cleaned, lowest);
    while (this.#cleaned < position && !this.rule.deps.stopped) {
      const page = await store.readFrom(this.#cleaned, SCAN_PAGE, READ_BYTES);
      if (page.belowFloor) {
        this.#cleaned = page.floor;
        continue;
      }
      const records = page.records.filter(({ offset }) => offset < position);
      const delivered = records.filter(({ offset, message }) =>
        !this.#needs(message.topic, offset)
      );
      if (delivered.length > 0) await store.removeMany(delivered.map(({ offset }) => offset));
      this.#cleaned = (records.at(-1)?.offset ?? position - 1) + 1;
    }
    return lowest;
  }

  /** The time at which the oldest unsent record of a held topic was published. */
  get since(): Nanoseconds | undefined {
    let oldest = Infinity;
    for (const { publishedMs } of this.#topics.values()) oldest = Math.min(oldest, publishedMs);
    return oldest === Infinity ? undefined : BigInt(oldest) * NANOSECONDS_PER_MS;
  }

  /** Returns true if the record at `offset` belongs to a held topic and is still unsent. */
  #needs(topic: string, offset: Offset): boolean {
    const held = this.#topics.get(topic);
    return held !== undefined && offset >= held.offset && offset <= held.last;
  }

  /** Takes over a record from the main reader if its topic is held. Returns false otherwise. */
  takes(topic: string, offset: Offset): boolean {
    const held = this.#topics.size === 0 ? undefined : this.#topics.get(topic);
    if (held === undefined) return false;
    // After a crash, the main reader meets records again that it has handed over before.
    if (offset <= held.last) return true;
    if (held.joined) return false;
    held.last = offset;
    this.#count(held, 1);
    return true;
  }

  /**
   * Holds a topic, because the peer has refused a record from the main reader. Returns false if too
   * many topics are held. The caller then hands over the topic's unsent records with `takes`.
   * @param unsent the topic's oldest record that the peer has not accepted
   * @param accepted the later offsets of the topic that the peer has accepted
   */
  hold(
    topic: string,
    unsent: { readonly offset: Offset; readonly timestamp: Nanoseconds },
    accepted: readonly Offset[],
    refusal: PeerRefusal,
  ): boolean {
    if (!this.#topics.has(topic) && !this.#hasRoom) return false;
    const { offset, timestamp } = unsent;
    const before = this.#topics.get(topic);
    if (before?.joined && before.records === 0) this.#remove(before);
    const held = this.#topics.get(topic) ?? this.#add({
      topic,
      offset,
      last: offset - 1,
      accepted: [],
      records: 0,
      publishedMs: toMilliseconds(timestamp),
      hold: undefined,
    });
    held.accepted.push(...accepted);
    this.#urgent = true;
    this.#refused(held, refusal);
    return true;
  }

  get #hasRoom(): boolean {
    return this.#topics.size < MOST_HELD &&
      memory.admits(BRIDGE_MEMORY, HOLD_BYTES, "bridge", this.rule.deps.settings.name);
  }

  #refused(held: HeldTopic, refusal: PeerRefusal): void {
    held.joined = false;
    this.#changed.add(held.topic);
    if (held.running) return void (held.refusal ??= refusal);
    const { parking } = this.lane;
    this.#resumed.delete(held);
    if (held.hold !== undefined) parking.refused(held.hold, refusal);
    else held.hold = parking.hold(this.lane, held.topic, this.#of(held), refusal);
  }

  #count(held: HeldTopic, change: number): void {
    const records = Math.max(0, held.records + change);
    this.records += records - held.records;
    held.records = records;
    this.#changed.add(held.topic);
  }

  #of(held: HeldTopic): HeldRecords {
    return {
      count: () => held.records,
      retry: () => void this.#run(held).then((stored) => this.#resume(held, stored)),
      skip: (all) => this.#skip(held, all),
    };
  }

  /** Stores changed notes, counts records that retention has deleted, and continues to catch up. */
  tick(): void {
    const { store } = this.log.channel;
    if (this.#changed.size > 0 && this.#writes.idle) {
      void this.rule.guarded(store.channel, () => this.store());
    }
    const floor = this.#topics.size === 0 ? 0 : store.floor();
    for (const held of this.#topics.values()) {
      if (held.running || held.last >= floor) continue;
      held.trimmed = true;
      this.#remove(held);
    }
    this.#catchUp();
  }

  #catchUp(): void {
    const turn = [...this.#resumed.values().take(CATCHING_UP - this.#catchingUp.size)];
    for (const held of turn) this.#catchingUp.add(held);
    for (const held of turn) {
      this.#resumed.delete(held);
      void this.#run(held).then((stored) => {
        this.#catchingUp.delete(held);
        this.#resume(held, stored);
      });
    }
  }

  /**
   * Sends the next records of a topic and stores the result. A held topic sends only one record.
   * Returns false if storage has failed.
   */
  async #run(held: HeldTopic): Promise<boolean> {
    const { rule, lane: { parking } } = this;
    const { channel } = this.log.channel.store;
    const share = rule.deps.settings.receiveMaximum / (this.#catchingUp.size || 1);
    const most = held.hold === undefined ? Math.ceil(share) : 1;
    let accepted = false;
    held.running = true;
    const read = await rule.guarded(channel, async () => {
      const records = await this.#read(held, most);
      if (this.#isCurrent(held)) accepted = await this.#send(held, records);
    });
    held.running = false;
    if (!this.#isCurrent(held)) return !rule.deps.stopped;
    const { refusal, hold } = held;
    held.refusal = undefined;
    if (accepted && hold !== undefined) {
      parking.release(hold, true);
      held.hold = undefined;
    }
    if (refusal !== undefined) this.#refused(held, refusal);
    else if (held.offset > held.last) this.#remove(held);
    else if (held.hold !== undefined) parking.postpone(held.hold, read ? 0 : STORAGE_RETRY_MS);
    const stored = await rule.guarded(channel, () => this.store());
    return read && stored;
  }

  /** Lets a topic send its next records. After a storage failure, it waits for the next tick. */
  #resume(held: HeldTopic, now: boolean): void {
    const idle = held.hold === undefined && !held.running && !this.#catchingUp.has(held);
    if (idle && this.#isCurrent(held)) this.#resumed.add(held);
    if (now) this.#catchUp();
  }

  #isCurrent(held: HeldTopic): boolean {
    return this.#topics.get(held.topic) === held && !this.rule.deps.stopped;
  }

  /**
   * Reads up to `most` unsent records of a topic, and moves its offset to the first of them.
   * @throws StorageFailure
   */
  async #read(held: HeldTopic, most: number): Promise<StoredRecord[]> {
    const { store } = this.log.channel;
    while (held.offset <= held.last && this.#isCurrent(held)) {
      const page = await store.readMatching(held.offset, [held.topic], most, READ_BYTES);
      if (page.belowFloor) {
        held.trimmed = true;
        held.offset = page.floor;
        continue;
      }
      const records = page.records.filter(({ offset, message }) =>
        offset <= held.last && message.topic === held.topic && !held.accepted.includes(offset)
      );
      const next = Math.min(Math.max(page.next, held.offset + 1), held.last + 1);
      held.offset = records[0]?.offset ?? next;
      if (records.length === 0) continue;
      held.publishedMs = toMilliseconds(records[0].message.timestamp);
      return records;
    }
    return [];
  }

  /** Sends records and waits for all answers. Returns true if the peer has accepted the first. */
  async #send(held: HeldTopic, records: readonly StoredRecord[]): Promise<boolean> {
    if (records.length === 0) return false;
    const { rule, log: { perishable } } = this;
    const unsent = new Set(records.map(({ offset }) => offset));
    const end = records.at(-1)!.offset + 1;
    const parcels: Parcel[] = [];
    // The main reader queues newer records behind these, so the topic stays in order.
    held.joined = held.hold === undefined && end > held.last;
    await Promise.all(records.map(({ offset, message: stored }) =>
      new Promise<void>((answered) => {
        const done = () => {
          unsent.delete(offset);
          held.accepted.push(offset);
          this.#count(held, -1);
          answered();
        };
        const takeBack = (refusal: PeerRefusal | undefined) => {
          if (refusal !== undefined) this.#refused(held, refusal);
          if (held.refusal !== undefined) answered();
          return held.refusal !== undefined;
        };
        const message = rule.takes(stored) ? rule.addressed(ownedMessage(stored)) : undefined;
        if (message === undefined) return done();
        const heldFor = held.hold?.refusal.kind;
        parcels.push({ message, perishable, done, takeBack, heldFor });
        this.lane.add(parcels.at(-1)!);
      })
    ));
    held.offset = unsent.values().next().value ?? end;
    held.accepted = held.accepted.filter((offset) => offset >= held.offset);
    return parcels[0]?.accepted === true;
  }

  async #skip(held: HeldTopic, all: boolean): Promise<number> {
    held.running = true;
    const [first] = await (all ? Promise.resolve([]) : this.#read(held, 1))
      .finally(() => held.running = false);
    const count = all ? held.records : Number(first !== undefined);
    this.#count(held, -count);
    held.offset = (first?.offset ?? held.last) + 1;
    this.lane.parking.release(held.hold!, false);
    held.hold = undefined;
    if (held.offset > held.last) this.#remove(held);
    else this.#resumed.add(held);
    await this.store();
    this.#catchUp();
    return count;
  }

  /** Returns a topic that has no unsent records to the main reader. */
  #remove(held: HeldTopic): void {
    if (held.trimmed && held.records > 0) this.log.lost(held.topic, held.records);
    this.#count(held, -held.records);
    if (held.hold !== undefined) this.lane.parking.release(held.hold, false);
    this.#topics.delete(held.topic);
    this.#resumed.delete(held);
  }

  /** Forgets all held topics. The next call of `store` deletes their notes. */
  clear(): void {
    for (const topic of this.#topics.keys()) this.#changed.add(topic);
    this.#urgent = true;
    this.#topics.clear();
    this.#resumed.clear();
    this.#catchingUp.clear();
    this.records = 0;
  }

  /**
   * Stores the changed notes together with the read position, which `savePosition` writes. The note
   * of a newly held topic is stored first, so that a crash cannot lose the records behind the
   * position.
   * @throws StorageFailure
   */
  async storeWith(savePosition: () => Promise<void>): Promise<void> {
    if (this.#urgent || !this.#writes.idle) await this.store();
    await (this.#changed.size === 0 ? savePosition() : Promise.all([this.store(), savePosition()]));
  }

  /**
   * Stores the changed notes in one transaction.
   * @throws StorageFailure
   */
  store(): Promise<void> {
    return this.#writes.run(async () => {
      const [topics, urgent] = [[...this.#changed], this.#urgent];
      this.#changed.clear();
      this.#urgent = false;
      if (topics.length === 0) return;
      try {
        await storeRows(this.log.provider, topics.map((topic) => this.#row(topic)));
      } catch (error) {
        for (const topic of topics) this.#changed.add(topic);
        this.#urgent ||= urgent;
        throw error;
      }
    });
  }

  #row(topic: string) {
    const store = this.log.provider.latest(BRIDGE_NOTES);
    const name = this.#prefix + createHash("sha256").update(topic).digest("base64url").slice(0, 22);
    const held = this.#topics.get(topic);
    if (held === undefined) {
      return { kind: "set" as const, store, message: retainedText(name, ""), offset: 0 };
    }
    const { offset, last, accepted, records, publishedMs, hold: state } = held;
    const hold = state &&
      { refusal: state.refusal, tries: state.tries, parked: state.parked, sinceMs: state.sinceMs };
    const note: HeldNote = { topic, offset, last, accepted, records, publishedMs, hold };
    return noteRow(store, name, note);
  }
}
