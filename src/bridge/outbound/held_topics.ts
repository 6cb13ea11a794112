/**
 * Retries the topics that the remote broker has refused, so that they do not block a bridge rule's
 * other topics. Such a topic is called "held".
 *
 * 1. The rule's normal reader of the log (the "main reader") skips a held topic's records and keeps
 * advancing. The offset of the first skipped record is stored.
 * 2. That record is retried until the remote broker accepts it.
 * 3. The other skipped records are read from the log and sent.
 * 4. The main reader handles the topic again.
 *
 * A held presence event also holds the same client's other event topic.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { type Nanoseconds, NANOSECONDS_PER_MS, toMilliseconds } from "../../platform/time/clock.ts";
import { memory } from "../../platform/memory/account.ts";
import { Serial } from "../../platform/async/serial.ts";
import { ERASED_TOPIC, isLost } from "../../storage/logs/erased.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { type Offset, ownedMessage, type StoredRecord } from "../../storage/record.ts";
import { otherEventOf } from "../../topics/presence_order.ts";
import { HeldLosses } from "../losses/held_losses.ts";
import { HeldNotes } from "./held_notes.ts";
import { BACKOFF_BYTES, BRIDGE_MEMORY, type BridgeLane, type Parcel } from "./lane.ts";
import type { Readable } from "./log_source.ts";
import type { BackoffState, HeldRecords, PeerRefusal, TopicBackoff } from "./parking.ts";
import type { OutboundRule } from "./rule.ts";
import type { SentStream } from "./sent_stream.ts";
import { Erasures } from "../../broker/erasures.ts";
import { isTrimmed } from "../../broker/channels/append/cursor.ts";

/**
 * Beyond this limit, a refused topic stays in the normal send queue and delays the other topics.
 */
const MOST_HELD = 20_000;
/** The maximum number of topics whose backlogs a bridge rule sends at the same time. */
const CATCHING_UP = 32;
const READ_BYTES = 256 * 1024;
const SCAN_PAGE = 256;
const STORAGE_RETRY_MS = 1_000;
/** A count reads all that is left of the refused topics, so the pause after it is a multiple of its time. */
const RECOUNT_PAUSE = { factor: 50, longestMs: 1_800_000 };

interface HeldNote {
  /** The local name of the topic, before the bridge maps it to its remote name. */
  readonly topic: string;
  /** The offset of the topic's first record that the bridge still has to send. */
  offset: Offset;
  /** The offset of the last record of this topic that the bridge has postponed. */
  last: Offset;
  /** The offsets that the peer has already accepted, although an earlier record is still unsent. */
  accepted: Offset[];
  /** The number of unsent records up to the offset `last`. */
  records: number;
  /** The Unix time in ms at which the first unsent record was published. */
  publishedMs: number;
  /** The backoff, under the name that stored notes have for it. */
  hold: BackoffState | undefined;
}

interface HeldTopic extends Omit<HeldNote, "hold"> {
  /** Cleared when the remote broker accepts the record that it had refused. */
  backoff: TopicBackoff | undefined;
  /** True once all postponed records are queued. Newer records may then be queued normally. */
  joined: boolean;
  /** True if retention has deleted unsent records of the topic. */
  trimmed: boolean;
  readonly losses: HeldLosses;
  /** True if records among the unsent ones were lost to damage. */
  damaged?: boolean;
  running: boolean;
  /** Set if the remote broker has refused a record in the current batch of this topic. */
  refusal: PeerRefusal | undefined;
}

export class HeldTopics {
  records = 0;
  readonly #topics = new Map<string, HeldTopic>();
  readonly #changed = new Set<string>();
  /**
   * True if a change must be saved before the rule's read position.
   *
   * The read position moves past the unsent records of a refused topic. If a crash left the new
   * position without the new list, these records would never be sent.
   */
  #urgent = false;
  /** The previously refused topics that the remote broker accepts again. */
  readonly #resumed = new Set<HeldTopic>();
  readonly #catchingUp = new Set<HeldTopic>();
  readonly #writes = new Serial();
  readonly #notes: HeldNotes;
  /** The offset below which `removeDelivered` has already deleted the delivered records. */
  #cleaned: Offset = 0;
  /** In monotonic ms. It is Infinity during a count. */
  #recountAt = 0;

  constructor(
    private readonly rule: OutboundRule,
    private readonly log: Readable,
    private readonly lane: BridgeLane,
    private readonly stream: SentStream,
  ) {
    this.#notes = new HeldNotes(rule, log);
  }

  /** @throws StorageFailure */
  async load(position: Offset): Promise<void> {
    const { lane } = this;
    for await (const { hold: backoff, ...note } of this.#notes.all()) {
      if (!this.rule.carries(note.topic)) continue;
      const held = this.#add({ ...note, last: Math.max(note.last, position - 1) });
      if (backoff === undefined) this.#resumed.add(held);
      else held.backoff = lane.parking.restore(lane, held.topic, this.#of(held), backoff);
    }
  }

  #holding(topic: string): HeldTopic | undefined {
    return this.#topics.get(topic) ?? this.#topics.get(otherEventOf(topic) ?? topic);
  }

  #add(note: Omit<HeldNote, "hold">): HeldTopic {
    const fresh = { joined: false, trimmed: false, running: false, refusal: undefined };
    const losses = new HeldLosses(this.rule.deps, this.log, note.topic);
    const held = { ...note, ...fresh, losses, backoff: undefined };
    this.#topics.set(held.topic, held);
    this.records += held.records;
    return held;
  }

  /**
   * Deletes forwarded records from the buffer in which a bridge rule stores its outgoing messages.
   * Records that wait for a retry are kept. Use it only for such a buffer, never for a channel.
   * @return the offset below which all records have been forwarded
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

  get all(): readonly Pick<HeldNote, "topic" | "offset">[] {
    return [...this.#topics.values()];
  }

  get since(): Nanoseconds | undefined {
    let oldest = Infinity;
    for (const { publishedMs } of this.#topics.values()) oldest = Math.min(oldest, publishedMs);
    return oldest === Infinity ? undefined : BigInt(oldest) * NANOSECONDS_PER_MS;
  }

  #needs(topic: string, offset: Offset): boolean {
    const held = this.#holding(topic);
    return held !== undefined && offset >= held.offset && offset <= held.last;
  }

  /** Takes an expired record that a buffer is about to trim. */
  expired(topic: string, offset: Offset): void {
    if (this.#needs(topic, offset)) this.#holding(topic)!.losses.expired(offset);
  }

  /** Takes over a record if its topic is held. Returns false if the caller must send it itself. */
  takes(topic: string, offset: Offset): boolean {
    const held = this.#topics.size === 0 ? undefined : this.#holding(topic);
    if (held === undefined) return false;
    // After a crash, the main reader meets records again that it has handed over before.
    if (offset <= held.last) return true;
    if (held.joined) return false;
    held.last = offset;
    this.#count(held, 1);
    return true;
  }

  /**
   * Returns false if too many topics are held already. After a successful call, the caller must
   * pass each unsent record of the topic to `takes()`.
   * @param unsent the topic's oldest record that the remote broker has not accepted
   * @param accepted the offsets after `unsent` that the remote broker has already accepted
   */
  hold(
    topic: string,
    unsent: { readonly offset: Offset; readonly timestamp: Nanoseconds },
    accepted: readonly Offset[],
    refusal: PeerRefusal,
  ): boolean {
    const before = this.#holding(topic);
    if (before === undefined && !this.#hasRoom) return false;
    const { offset, timestamp } = unsent;
    if (before?.joined && before.records === 0) this.#remove(before);
    const held = this.#holding(topic) ?? this.#add({
      topic,
      offset,
      last: offset - 1,
      accepted: [],
      records: 0,
      publishedMs: toMilliseconds(timestamp),
    });
    held.accepted.push(...accepted);
    this.#urgent = true;
    this.#refused(held, refusal);
    return true;
  }

  get #hasRoom(): boolean {
    return this.#topics.size < MOST_HELD &&
      memory.admits(BRIDGE_MEMORY, BACKOFF_BYTES, "bridge", this.rule.deps.settings.name);
  }

  #refused(held: HeldTopic, refusal: PeerRefusal): void {
    held.joined = false;
    this.#changed.add(held.topic);
    if (held.running) return void (held.refusal ??= refusal);
    const { parking } = this.lane;
    this.#resumed.delete(held);
    if (held.backoff !== undefined) parking.refused(held.backoff, refusal);
    else held.backoff = parking.hold(this.lane, held.topic, this.#of(held), refusal);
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
    void this.#recount(floor);
    this.#catchUp();
  }

  /** A topic can stay refused for ever, so what it loses meanwhile must not wait for its end. */
  async #recount(floor: Offset): Promise<void> {
    const { rule, rule: { deps: { context: { clock } } } } = this;
    const began = clock.monotonic();
    if (began < this.#recountAt) return;
    this.#recountAt = Infinity;
    await rule.guarded(`${this.log.channel.store.channel} (count)`, async () => {
      for (const held of this.#topics.values()) {
        const { backoff, records, running, losses } = held;
        if (!backoff || running) continue;
        held.trimmed ||= held.offset < floor;
        if (!losses.isErased && (!held.trimmed || losses.countedFrom === floor)) continue;
        const erasures = Erasures.from(this.log.channel.store);
        const gone = Math.max(0, records - await this.#recordsLeft(held));
        if (!this.#isCurrent(held) || held.backoff !== backoff) continue;
        losses.countedFrom = floor;
        losses.missing(gone, erasures);
        if (gone > 0) this.#count(held, -gone);
      }
    });
    const now = clock.monotonic();
    this.#recountAt = now + Math.min(RECOUNT_PAUSE.longestMs, RECOUNT_PAUSE.factor * (now - began));
  }

  /** @throws StorageFailure */
  async #recordsLeft(held: HeldTopic): Promise<number> {
    const { last, accepted } = held;
    let left = 0;
    for (let from = held.offset; from <= last && this.#isCurrent(held);) {
      const page = await this.log.channel.store.readMatching(
        from,
        this.#topicsOf(held),
        SCAN_PAGE,
        READ_BYTES,
      );
      from = Math.max(from + 1, page.belowFloor ? page.floor : page.next);
      if (page.belowFloor) continue;
      left +=
        page.records.filter(({ offset }) => offset <= last && !accepted.includes(offset)).length;
      // A memory store answers at once.
      await nextTurn();
    }
    return left;
  }

  #topicsOf({ topic }: HeldTopic): string[] {
    const other = otherEventOf(topic);
    return other && this.rule.carries(other) ? [topic, other] : [topic];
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
   * Sends only one record at a time until the remote broker accepts the topic again. Returns false
   * if storage has failed.
   */
  async #run(held: HeldTopic): Promise<boolean> {
    const { rule, lane: { parking } } = this;
    const { channel } = this.log.channel.store;
    const share = rule.deps.settings.receiveMaximum / (this.#catchingUp.size || 1);
    const most = held.backoff === undefined ? Math.ceil(share) : 1;
    let accepted = false;
    held.running = true;
    const read = await rule.guarded(channel, async () => {
      const erasures = Erasures.from(this.log.channel.store);
      const records = await this.#read(held, most);
      if (this.#isCurrent(held)) accepted = await this.#send(held, records, erasures);
    });
    held.running = false;
    if (!this.#isCurrent(held)) return !rule.deps.stopped;
    const { refusal, backoff } = held;
    held.refusal = undefined;
    if (accepted && backoff !== undefined) {
      parking.release(backoff, true);
      held.backoff = undefined;
    }
    if (refusal !== undefined) this.#refused(held, refusal);
    else if (held.offset > held.last) this.#remove(held);
    else if (held.backoff !== undefined) {
      parking.postpone(held.backoff, read ? 0 : STORAGE_RETRY_MS);
    }
    const stored = await rule.guarded(channel, () => this.store());
    return read && stored;
  }

  /** @param now false to wait for the next `tick`, as after a storage failure */
  #resume(held: HeldTopic, now: boolean): void {
    const idle = held.backoff === undefined && !held.running && !this.#catchingUp.has(held);
    if (idle && this.#isCurrent(held)) this.#resumed.add(held);
    if (now) this.#catchUp();
  }

  #isCurrent(held: HeldTopic): boolean {
    return this.#topics.get(held.topic) === held && !this.rule.deps.stopped;
  }

  /**
   * Advances `held.offset` to the first of the returned records.
   * @throws StorageFailure
   */
  async #read(held: HeldTopic, most: number): Promise<StoredRecord[]> {
    const { store } = this.log.channel;
    const topics = this.#topicsOf(held);
    while (held.offset <= held.last && this.#isCurrent(held)) {
      const filters = held.damaged ? topics : [...topics, ERASED_TOPIC];
      const page = await store.readMatching(held.offset, filters, most, READ_BYTES);
      if (page.belowFloor) {
        held.trimmed = true;
        held.offset = page.floor;
        continue;
      }
      held.damaged ||= page.records.some((each) =>
        each.offset <= held.last && isLost(each.message)
      );
      const records = page.records.filter(({ offset, message }) =>
        offset <= held.last && topics.includes(message.topic) && !held.accepted.includes(offset)
      );
      const next = Math.min(Math.max(page.next, held.offset + 1), held.last + 1);
      held.offset = records[0]?.offset ?? next;
      if (records.length === 0) continue;
      held.publishedMs = toMilliseconds(records[0].message.timestamp);
      return records;
    }
    return [];
  }

  /** Waits until the peer has answered all records. Returns true if it accepted the first. */
  async #send(
    held: HeldTopic,
    records: readonly StoredRecord[],
    erasures: Erasures,
  ): Promise<boolean> {
    if (records.length === 0) return false;
    const { rule, log: { perishable } } = this;
    const unsent = new Set(records.map(({ offset }) => offset));
    const end = records.at(-1)!.offset + 1;
    const parcels: Parcel[] = [];
    // The main reader queues newer records behind these, so the topic stays in order.
    held.joined = held.backoff === undefined && end > held.last;
    await Promise.all(records.map(({ offset, message: stored }) =>
      new Promise<void>((answered) => {
        const done = (parcel?: Parcel) => {
          if (parcel !== undefined) this.stream.finished(offset, parcel);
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
        const { topic } = stored;
        const wanted = this.stream.wants(topic, offset) && rule.takes(stored);
        const message = wanted ? rule.addressed(ownedMessage(stored)) : undefined;
        if (message === undefined) return done();
        const heldFor = held.backoff?.refusal.kind;
        const step = () => this.stream.step(topic, offset, 1, !held.joined || offset + 1 < end);
        const parcel: Parcel = {
          message,
          perishable,
          done: () => done(parcel),
          dropIfRemoved: () => {
            if (erasures.has(topic, offset)) return true;
            if (!isTrimmed(this.log.channel, offset)) return false;
            this.log.lost(topic, 1);
            rule.deps.losses.add("retention", topic);
            return true;
          },
          refusedForGood: () => rule.deps.losses.add("refused", topic),
          takeBack,
          heldFor,
          step,
          isHistory: this.stream.progress.isHistory(topic, offset),
        };
        parcels.push(parcel);
        this.lane.add(parcel);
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
    this.lane.parking.release(held.backoff!, false);
    held.backoff = undefined;
    if (held.offset > held.last) this.#remove(held);
    else this.#resumed.add(held);
    await this.store();
    this.#catchUp();
    return count;
  }

  #remove(held: HeldTopic): void {
    if (held.records > 0) {
      if (held.trimmed) held.losses.missing(held.records);
      else if (held.damaged) {
        this.rule.deps.lostToDamage(held.topic, held.records);
        this.rule.deps.losses.add("damage", held.topic, held.records);
      }
    }
    if (held.trimmed && held.losses.gone > 0) this.log.lost(held.topic, held.losses.gone);
    this.#count(held, -held.records);
    if (held.backoff !== undefined) this.lane.parking.release(held.backoff, false);
    this.#topics.delete(held.topic);
    this.#resumed.delete(held);
  }

  /** The next call of `store` deletes the topics' stored state. */
  clear(): void {
    for (const topic of this.#topics.keys()) this.#changed.add(topic);
    this.#urgent = true;
    this.#topics.clear();
    this.#resumed.clear();
    this.#catchingUp.clear();
    this.records = 0;
  }

  /**
   * The read position moves past the unsent records of a refused topic, so a newly refused topic is
   * stored first. Otherwise a crash between the two writes could lose its records.
   * @throws StorageFailure
   */
  async storeWith(savePosition: () => Promise<void>): Promise<void> {
    if (this.#urgent || !this.#writes.idle) await this.store();
    await (this.#changed.size === 0 ? savePosition() : Promise.all([this.store(), savePosition()]));
  }

  /**
   * Stores the changed state in one transaction.
   * @throws StorageFailure
   */
  store(): Promise<void> {
    return this.#writes.run(async () => {
      const topics = [...this.#changed];
      const urgent = this.#urgent;
      this.#changed.clear();
      this.#urgent = false;
      if (topics.length === 0) return;
      this.rule.deps.losses.saveWithPosition();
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
    const { store } = this.#notes;
    const name = this.#notes.nameOf(topic);
    const held = this.#topics.get(topic);
    if (held === undefined) return store.deletion(name);
    const { offset, last, accepted, records, publishedMs, backoff: state } = held;
    const backoff = state &&
      { refusal: state.refusal, tries: state.tries, parked: state.parked, sinceMs: state.sinceMs };
    const note: HeldNote = { topic, offset, last, accepted, records, publishedMs, hold: backoff };
    return store.row(name, note);
  }
}
