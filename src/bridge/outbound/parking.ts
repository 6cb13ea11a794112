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
import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { BridgeContext } from "../context.ts";
import { DAY_MS, RetryBudget } from "./retry_budget.ts";

const PARKED_AFTER = 3;
const LONGEST_WAIT_MS = 3_600_000;
const TRIED_AT_ONCE = 64;
/** The bridge may wait longer between retries of a larger message. */
const SMALL_BYTES = 16 * 1024;
const SEVERAL_TOPICS = 3;
/** The minimum time between two searches for refused topics whose retry is due. */
const SEARCH_MS = 10;

export interface PeerRefusal {
  /**
   * How the remote broker refused a forwarded message.
   * - `denied`: it sent an error code about this message. Or it ignored this message and
   *   acknowledged others.
   * - `busy`: it sent an error code that may mean "full" or "overloaded". Or it acknowledged no
   *   message at all.
   * - `hangup`: it closed the connection.
   */
  readonly kind: "denied" | "busy" | "hangup";
  readonly reason: string;
  /** The estimated network traffic in bytes of one retry of the refused message. */
  readonly bytes: number;
  /** True if a webhook's request has timed out, so that a retry may block all topics as long. */
  readonly timedOut?: boolean;
}

export interface HeldRecords {
  count(): number;
  /** Sends the refused record again. The implementation must report the result to `Parking`. */
  retry(): void;
  /**
   * Discards the oldest unsent record, or all of them. Returns the number discarded.
   * @throws StorageFailure
   */
  skip(all: boolean): Promise<number>;
}

/** The stored retry state of a topic that the remote broker has refused. */
export interface BackoffState {
  refusal: PeerRefusal;
  tries: number;
  parked: boolean;
  /** The Unix time in ms at which the remote broker first refused the topic. */
  readonly sinceMs: number;
}

/** The part of a bridge that forwards one channel for one rule, as the retry scheduler sees it. */
export interface BackoffOwner {
  readonly filter: string;
  readonly backoffs: Set<TopicBackoff>;
  /** Counts the retries of topics that the remote broker has refused, since this broker started. */
  readonly retry: { count: number };
}

/** The retries of one held topic. It waits because the peer has refused its oldest unsent record. */
export interface TopicBackoff extends BackoffState {
  readonly topic: string;
  readonly owner: BackoffOwner;
  readonly records: HeldRecords;
  /**
   * The time of the next attempt, in ms on the monotonic clock. It is Infinity during an attempt.
   */
  dueAt: number;
  /** `Parking.accepted` at the first refusal. If that grows, the peer accepts other messages. */
  readonly acceptedBefore: number;
  /** The bytes that the retry in progress has taken from the budget. */
  charged: number;
}

export class Parking {
  readonly backoffs = new Set<TopicBackoff>();
  /** The number of messages that the peer has acknowledged since the broker started. */
  accepted = 0;
  /** The held topic whose next record may be what keeps a webhook down. */
  suspect: TopicBackoff | undefined;
  /** Ends a retry that is under way, so that an operator can skip its record. A webhook sets it. */
  interrupt: ((backoff: TopicBackoff) => Promise<void>) | undefined;
  readonly #trying = new Set<TopicBackoff>();
  /** The refused topics for which an operator has requested an immediate retry. */
  readonly #ordered = new WeakSet<TopicBackoff>();
  readonly budget: RetryBudget;
  /** Keeps the error about a parked topic from being logged again until no topic is held. */
  #reported = false;
  #timer: Timer | undefined;
  #searchAt = Infinity;
  /** The kinds of refusal whose cause seems to be gone. The next search retries them sooner. */
  readonly #ended = new Set<PeerRefusal["kind"]>();

  constructor(private readonly deps: BridgeContext) {
    this.budget = new RetryBudget(deps);
  }

  get #now(): number {
    return this.deps.context.clock.monotonic();
  }

  hold(
    owner: BackoffOwner,
    topic: string,
    records: HeldRecords,
    refusal: PeerRefusal,
  ): TopicBackoff {
    if (owner.backoffs.size === 0) {
      const fields = { filter: owner.filter, topic, reason: refusal.reason };
      this.deps.warn(
        "the peer refuses a topic or the subscription of a bridge rule; the bridge tries again",
        fields,
      );
    }
    const sinceMs = toMilliseconds(this.deps.context.clock.wall());
    const backoff = this.restore(owner, topic, records, {
      refusal,
      tries: 0,
      parked: false,
      sinceMs,
    });
    this.refused(backoff, refusal);
    return backoff;
  }

  /** Restores the retry state of a topic that the remote broker refused before a restart. */
  restore(
    owner: BackoffOwner,
    topic: string,
    records: HeldRecords,
    state: BackoffState,
  ): TopicBackoff {
    const dueAt = this.#now + this.#firstWaitMs;
    const acceptedBefore = this.accepted;
    const backoff = { ...state, topic, owner, records, dueAt, acceptedBefore, charged: 0 };
    this.backoffs.add(backoff);
    owner.backoffs.add(backoff);
    this.#searchBy(dueAt);
    return backoff;
  }

  get #firstWaitMs(): number {
    return Math.min(this.deps.settings.retryMinMs, this.deps.settings.retryMaxMs);
  }

  refused(backoff: TopicBackoff, refusal: PeerRefusal): void {
    backoff.refusal = refusal;
    backoff.tries++;
    backoff.charged = 0;
    if (!backoff.parked && !this.#peerSeemsFull(backoff) && backoff.tries >= PARKED_AFTER) {
      backoff.parked = true;
      // The intervals grow from the start, however long the bridge has waited for a full peer.
      backoff.tries = PARKED_AFTER;
      this.deps.parked(backoff.owner.filter, backoff.topic, refusal.reason);
    }
    if (backoff.parked) {
      this.#reported ||= this.deps.reportStoppedTopic(backoff.topic, refusal.reason);
    }
    // With many topics that wait for a full peer, or with a large record, tries come less often.
    const share = Math.ceil(this.backoffs.size / TRIED_AT_ONCE) *
      Math.ceil(refusal.bytes / SMALL_BYTES);
    const longest = backoff.parked
      ? LONGEST_WAIT_MS
      : Math.min(LONGEST_WAIT_MS, this.deps.settings.retryMaxMs * share);
    const waitMs = Math.min(longest, this.#firstWaitMs * 2 ** (backoff.tries - 1));
    this.postpone(backoff, waitMs * (1 + Math.random()) / 2);
  }

  /** A full MQTT 3.1.1 broker can refuse only by closing the connection. */
  #peerSeemsFull({ refusal: { kind, bytes }, acceptedBefore }: TopicBackoff): boolean {
    if (this.accepted !== acceptedBefore || kind === "denied") return false;
    return kind === "busy" || bytes <= SMALL_BYTES && this.backoffs.size >= SEVERAL_TOPICS;
  }

  /** If a retry is in progress, it is ended without counting as a success or a refusal. */
  postpone(backoff: TopicBackoff, waitMs: number): void {
    this.#endTry(backoff);
    backoff.dueAt = this.#now + waitMs;
    this.#searchBy(backoff.dueAt);
  }

  /** @param accepted true if the remote broker has now accepted the refused record */
  release(backoff: TopicBackoff, accepted: boolean): void {
    if (!this.backoffs.has(backoff)) return;
    this.forget(backoff);
    if (backoff.owner.backoffs.size === 0) {
      this.deps.warn("a bridge rule goes on", { filter: backoff.owner.filter });
    }
    if (!accepted) return;
    this.#ended.add(backoff.refusal.kind);
    this.wake();
  }

  /** Stops retrying a refused topic, without logging anything. */
  forget(backoff: TopicBackoff): void {
    this.#endTry(backoff);
    if (this.suspect === backoff) this.suspect = undefined;
    this.backoffs.delete(backoff);
    backoff.owner.backoffs.delete(backoff);
    if (this.backoffs.size === 0) this.#reported = false;
  }

  #endTry(backoff: TopicBackoff): void {
    // Only a try that the peer refuses wastes bytes, so any other try gets its bytes back.
    this.budget.refund(backoff.charged);
    backoff.charged = 0;
    if (this.#trying.delete(backoff)) this.wake();
  }

  /** This retry does not count against the bridge's daily byte budget for retries. */
  retryNow(backoff: TopicBackoff): void {
    if (this.#trying.has(backoff)) return;
    backoff.dueAt = this.#now;
    this.#ordered.add(backoff);
    this.wake();
  }

  /** Retries the first due of the `wanted` topics that are not parked, unless a try is under way. */
  retryNext(wanted: (backoff: TopicBackoff) => boolean): void {
    if (this.#trying.size > 0) return;
    let next: TopicBackoff | undefined;
    for (const backoff of this.backoffs) {
      if (!backoff.parked && wanted(backoff) && backoff.dueAt < (next?.dueAt ?? Infinity)) {
        next = backoff;
      }
    }
    if (next !== undefined) this.retryNow(next);
  }

  /**
   * Retries the topics that were refused as "busy" at once, and forgets their refusals. Call it when
   * the whole peer has recovered, because those refusals then say nothing about the topics.
   */
  recovered(): void {
    for (const backoff of this.backoffs) {
      if (backoff.refusal.kind !== "busy") continue;
      backoff.tries = backoff.parked ? PARKED_AFTER : 0;
      this.retryNow(backoff);
    }
    this.wake();
  }

  /**
   * Returns the number of discarded records, or undefined if a retry of the topic is in progress.
   * @throws StorageFailure
   */
  async skip(backoff: TopicBackoff, all: boolean): Promise<number | undefined> {
    if (this.#trying.has(backoff)) await this.interrupt?.(backoff);
    if (this.#trying.has(backoff) || !this.backoffs.has(backoff)) return undefined;
    this.#trying.add(backoff);
    backoff.dueAt = Infinity;
    try {
      const count = await backoff.records.skip(all);
      this.deps.notSent("peer_refused", backoff.topic, "an operator skipped it", count);
      // The next record was never refused, so its first try does not wait for the budget.
      this.#ordered.add(backoff);
      return count;
    } finally {
      if (this.backoffs.has(backoff)) this.postpone(backoff, 0);
    }
  }

  /** Schedules a search for retries that are due. Call it when the bridge has connected. */
  wake(): void {
    if (this.backoffs.size > 0) this.#searchBy(this.#now);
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
    const { connected, probing, stopped, settings: { retryMaxMs } } = this.deps;
    if (!(connected || probing) || stopped) return;
    const now = this.#now;
    const due: TopicBackoff[] = [];
    let next = Infinity;
    for (const backoff of this.backoffs) {
      // The cause of one topic's refusal has ended, and other topics may have the same cause.
      if (this.#ended.has(backoff.refusal.kind) && !this.#trying.has(backoff)) {
        backoff.dueAt = Math.min(backoff.dueAt, backoff.parked ? now + retryMaxMs : now);
      }
      if (backoff.dueAt <= now) due.push(backoff);
      else next = Math.min(next, backoff.dueAt);
    }
    this.#ended.clear();
    let saving = false;
    for (const backoff of due.sort((a, b) => a.dueAt - b.dueAt)) {
      if (this.#trying.size >= TRIED_AT_ONCE) break;
      // Other topics get their turn between two retries that may hang.
      if (backoff.refusal.timedOut && this.#trying.values().some((it) => it.refusal.timedOut)) {
        continue;
      }
      if (this.#ordered.delete(backoff) || !backoff.parked) {
        this.#try(backoff);
        continue;
      }
      if (saving) continue;
      const waitMs = this.budget.waitMs(backoff.refusal.bytes);
      if (waitMs > 0) {
        next = Math.min(next, now + waitMs);
        // Small records may use the budget first, but they cannot starve a large record.
        saving = now - backoff.dueAt > DAY_MS;
        continue;
      }
      backoff.charged = this.budget.charge(backoff.refusal.bytes);
      this.#try(backoff);
    }
    if (next < Infinity) this.#searchBy(next);
  }

  #try(backoff: TopicBackoff): void {
    this.#trying.add(backoff);
    backoff.dueAt = Infinity;
    backoff.owner.retry.count++;
    backoff.records.retry();
  }

  totals(): { topics: number; records: number } {
    const totals = { topics: 0, records: 0 };
    for (const { parked, records } of this.backoffs) {
      if (!parked) continue;
      totals.topics++;
      totals.records += records.count();
    }
    return totals;
  }

  *describe() {
    for (const { parked, topic, owner, refusal, tries, sinceMs, dueAt, records } of this.backoffs) {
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
