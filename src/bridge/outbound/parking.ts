/**
 * Decides when a bridge tries a topic again after the peer has refused one of its records.
 *
 * ```text
 * refused -> held ---- PARKED_AFTER refusals ----> parked
 *             | tried every `retry_max` at most      | tried every hour at most, within a budget
 *             '------- the peer accepts the record --'--> the topic goes on in order
 * ```
 *
 * A topic is not parked while the peer seems to be full and accepts no other topic.
 */
import { toMilliseconds } from "../../platform/clock.ts";
import type { Timer } from "../../platform/timers.ts";
import type { BridgeContext } from "../context.ts";
import { DAY_MS, RetryBudget } from "./retry_budget.ts";

/** The number of refusals of one record after which its topic is parked. */
const PARKED_AFTER = 3;
const LONGEST_WAIT_MS = 3_600_000;
/** The maximum number of topics that are tried at the same time. */
const TRIED_AT_ONCE = 64;
/** The number of bytes up to which a try counts as small. */
const SMALL_BYTES = 16 * 1024;
const SEVERAL_TOPICS = 3;
/** The minimum time between two searches for topics that are due. */
const SEARCH_MS = 10;

export interface PeerRefusal {
  /**
   * How the peer refused the record.
   * - `denied`: with a reason code that concerns the record, or by answering only other records.
   * - `busy`: with a reason code that can also mean that the peer is full or is throttling,
   *   or by answering nothing.
   * - `hangup`: by closing the connection.
   */
  readonly kind: "denied" | "busy" | "hangup";
  readonly reason: string;
  /** The estimated number of bytes that one more try sends over the link. */
  readonly bytes: number;
}

/** The unsent records of one held topic. */
export interface HeldRecords {
  /** Returns the number of records that wait. */
  count(): number;
  /** Sends the first record again. The result must be reported to the `TopicHold`. */
  retry(): void;
  /**
   * Gives up the first record, or all records. Returns how many records were given up.
   * @throws StorageFailure
   */
  skip(all: boolean): Promise<number>;
}

/** The state of a held topic that must survive a restart. */
export interface HoldState {
  refusal: PeerRefusal;
  tries: number;
  parked: boolean;
  /** The Unix time in ms of the first refusal. */
  readonly sinceMs: number;
}

/** The bridge rule and the channel that a held topic belongs to. */
export interface HoldOwner {
  readonly filter: string;
  readonly holds: Set<TopicHold>;
  /** The number of tries since the broker started. */
  readonly retry: { count: number };
}

/** One topic that waits, because the peer has refused its oldest unsent record. */
export interface TopicHold extends HoldState {
  readonly topic: string;
  readonly owner: HoldOwner;
  readonly records: HeldRecords;
  /** The monotonic time in ms of the next try. It is Infinity during a try. */
  dueAt: number;
  /** The number of messages that the peer had accepted at the first refusal. */
  readonly acceptedBefore: number;
  /** The number of bytes that the current try has taken from the daily budget. */
  charged: number;
}

/** The held and parked topics of one bridge. */
export class Parking {
  readonly holds = new Set<TopicHold>();
  /** The number of messages that the peer has acknowledged since the broker started. */
  accepted = 0;
  readonly #trying = new Set<TopicHold>();
  /** The topics for which an operator has asked for a try. */
  readonly #ordered = new WeakSet<TopicHold>();
  readonly budget: RetryBudget;
  /** True once an error about a parked topic is logged. It is reset when no topic is held. */
  #reported = false;
  #timer: Timer | undefined;
  #searchAt = Infinity;
  /** The kinds of refusal that the peer has stopped giving for some topic since the last search. */
  readonly #ended = new Set<PeerRefusal["kind"]>();

  constructor(private readonly deps: BridgeContext) {
    this.budget = new RetryBudget(deps);
  }

  get #now(): number {
    return this.deps.context.clock.monotonic();
  }

  /** Holds a topic after the first refusal of a record. */
  hold(owner: HoldOwner, topic: string, records: HeldRecords, refusal: PeerRefusal): TopicHold {
    if (owner.holds.size === 0) {
      const fields = { filter: owner.filter, topic, reason: refusal.reason };
      this.deps.warn("a bridge rule is held and tries again", fields);
    }
    const sinceMs = toMilliseconds(this.deps.context.clock.wall());
    const hold = this.restore(owner, topic, records, { refusal, tries: 0, parked: false, sinceMs });
    this.refused(hold, refusal);
    return hold;
  }

  /** Holds a topic that was held before a restart. The first try comes soon. */
  restore(owner: HoldOwner, topic: string, records: HeldRecords, state: HoldState): TopicHold {
    const dueAt = this.#now + this.#firstWaitMs;
    const acceptedBefore = this.accepted;
    const hold = { ...state, topic, owner, records, dueAt, acceptedBefore, charged: 0 };
    this.holds.add(hold);
    owner.holds.add(hold);
    this.#searchBy(dueAt);
    return hold;
  }

  get #firstWaitMs(): number {
    return Math.min(this.deps.settings.retryMinMs, this.deps.settings.retryMaxMs);
  }

  /** Records that the peer has refused the topic's first record, and schedules the next try. */
  refused(hold: TopicHold, refusal: PeerRefusal): void {
    hold.refusal = refusal;
    hold.tries++;
    hold.charged = 0;
    if (!hold.parked && !this.#peerSeemsFull(hold) && hold.tries >= PARKED_AFTER) {
      hold.parked = true;
      // The intervals grow from the start, however long the bridge has waited for a full peer.
      hold.tries = PARKED_AFTER;
      this.deps.parked(hold.owner.filter, hold.topic, refusal.reason);
    }
    if (hold.parked) this.#reported ||= this.deps.reportStoppedTopic(hold.topic, refusal.reason);
    // With many topics that wait for a full peer, or with a large record, tries come less often.
    const share = Math.ceil(this.holds.size / TRIED_AT_ONCE) *
      Math.ceil(refusal.bytes / SMALL_BYTES);
    const longest = hold.parked
      ? LONGEST_WAIT_MS
      : Math.min(LONGEST_WAIT_MS, this.deps.settings.retryMaxMs * share);
    const waitMs = Math.min(longest, this.#firstWaitMs * 2 ** (hold.tries - 1));
    this.postpone(hold, waitMs * (1 + Math.random()) / 2);
  }

  /**
   * Returns true if a refusal probably concerns all records. A full peer with MQTT 3.1.1 can only
   * hang up, so hanging up on small records of several topics also counts.
   */
  #peerSeemsFull({ refusal: { kind, bytes }, acceptedBefore }: TopicHold): boolean {
    if (this.accepted !== acceptedBefore || kind === "denied") return false;
    return kind === "busy" || bytes <= SMALL_BYTES && this.holds.size >= SEVERAL_TOPICS;
  }

  /** Ends the current try without a result, and schedules the next try. */
  postpone(hold: TopicHold, waitMs: number): void {
    this.#endTry(hold);
    hold.dueAt = this.#now + waitMs;
    this.#searchBy(hold.dueAt);
  }

  /**
   * Stops holding a topic.
   * @param accepted true if the peer has accepted the record that it refused before
   */
  release(hold: TopicHold, accepted: boolean): void {
    if (!this.holds.has(hold)) return;
    this.forget(hold);
    if (hold.owner.holds.size === 0) {
      this.deps.warn("a bridge rule goes on", { filter: hold.owner.filter });
    }
    if (!accepted) return;
    this.#ended.add(hold.refusal.kind);
    this.wake();
  }

  /** Removes a held topic without a log line. */
  forget(hold: TopicHold): void {
    this.#endTry(hold);
    this.holds.delete(hold);
    hold.owner.holds.delete(hold);
    if (this.holds.size === 0) this.#reported = false;
  }

  #endTry(hold: TopicHold): void {
    // Only a try that the peer refuses wastes bytes, so any other try gets its bytes back.
    this.budget.refund(hold.charged);
    hold.charged = 0;
    if (this.#trying.delete(hold)) this.wake();
  }

  /** Makes a topic due at once for an operator. The try does not count against the budget. */
  retryNow(hold: TopicHold): void {
    if (this.#trying.has(hold)) return;
    hold.dueAt = this.#now;
    this.#ordered.add(hold);
    this.wake();
  }

  /**
   * Gives up the refused record of a topic for an operator, or all its waiting records. Returns the
   * number of records, or undefined if the topic is being tried at this moment.
   * @throws StorageFailure
   */
  async skip(hold: TopicHold, all: boolean): Promise<number | undefined> {
    if (this.#trying.has(hold)) return undefined;
    this.#trying.add(hold);
    hold.dueAt = Infinity;
    try {
      const count = await hold.records.skip(all);
      this.deps.notSent("peer_refused", hold.topic, "an operator skipped it", count);
      // The next record was never refused, so its first try does not wait for the budget.
      this.#ordered.add(hold);
      return count;
    } finally {
      if (this.holds.has(hold)) this.postpone(hold, 0);
    }
  }

  /** Looks for topics that are due. Call it when the link comes up. */
  wake(): void {
    if (this.holds.size > 0) this.#searchBy(this.#now);
    else this.#ended.clear();
  }

  #searchBy(at: number): void {
    if (Math.max(at, this.#now + SEARCH_MS) >= this.#searchAt) return;
    const waitMs = Math.max(SEARCH_MS, at - this.#now);
    this.#timer?.cancel();
    this.#searchAt = this.#now + waitMs;
    this.#timer = this.deps.context.timers.after(waitMs, () => this.#search());
  }

  #search(): void {
    this.#searchAt = Infinity;
    const { connected, stopped, settings: { retryMaxMs } } = this.deps;
    if (!connected || stopped) return;
    const now = this.#now;
    const due: TopicHold[] = [];
    let next = Infinity;
    for (const hold of this.holds) {
      // The cause of one topic's refusal has ended, and other topics may have the same cause.
      if (this.#ended.has(hold.refusal.kind) && !this.#trying.has(hold)) {
        hold.dueAt = Math.min(hold.dueAt, hold.parked ? now + retryMaxMs : now);
      }
      if (hold.dueAt <= now) due.push(hold);
      else next = Math.min(next, hold.dueAt);
    }
    this.#ended.clear();
    let saving = false;
    for (const hold of due.sort((a, b) => a.dueAt - b.dueAt)) {
      if (this.#trying.size >= TRIED_AT_ONCE) break;
      if (this.#ordered.delete(hold) || !hold.parked) {
        this.#try(hold);
        continue;
      }
      if (saving) continue;
      const waitMs = this.budget.waitMs(hold.refusal.bytes);
      if (waitMs > 0) {
        next = Math.min(next, now + waitMs);
        // Small records may use the budget first, but they cannot starve a large record.
        saving = now - hold.dueAt > DAY_MS;
        continue;
      }
      hold.charged = this.budget.charge(hold.refusal.bytes);
      this.#try(hold);
    }
    if (next < Infinity) this.#searchBy(next);
  }

  #try(hold: TopicHold): void {
    this.#trying.add(hold);
    hold.dueAt = Infinity;
    hold.owner.retry.count++;
    hold.records.retry();
  }

  /** Returns the number of parked topics, and the number of records that wait on them. */
  totals(): { topics: number; records: number } {
    const totals = { topics: 0, records: 0 };
    for (const { parked, records } of this.holds) {
      if (!parked) continue;
      totals.topics++;
      totals.records += records.count();
    }
    return totals;
  }

  /** Describes the parked topics for the operations routes. */
  *describe() {
    for (const { parked, topic, owner, refusal, tries, sinceMs, dueAt, records } of this.holds) {
      if (!parked) continue;
      yield {
        topic,
        filter: owner.filter,
        reason: refusal.reason,
        records: records.count(),
        tries,
        since: new Date(sinceMs).toISOString(),
        next_try_seconds: dueAt === Infinity ? 0 : this.#secondsUntil(dueAt, refusal.bytes),
      };
    }
  }

  #secondsUntil(dueAt: number, bytes: number): number {
    return Math.ceil(Math.max(dueAt - this.#now, this.budget.waitMs(bytes)) / 1_000);
  }
}
