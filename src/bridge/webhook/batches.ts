/**
 * Takes a webhook's messages from its lanes and groups them into requests.
 *
 * Only the first batch is ever sent, and it stays first until the receiver has accepted or refused
 * it. That keeps every topic in order, however many of its records a batch has.
 */
import { isExpired } from "../../broker/session/delivery.ts";
import type { WebhookConfiguration } from "../../config/resolve/webhooks.ts";
import { memory, NO_MEMORY } from "../../platform/memory/account.ts";
import { recordSize } from "../../storage/record.ts";
import { type BridgeContext, UNREADABLE } from "../context.ts";
import { BRIDGE_MEMORY, BridgeLane, orderKeyIn, type Parcel } from "../outbound/lane.ts";
import { Parking, type PeerRefusal, type TopicBackoff } from "../outbound/parking.ts";
import { explanationOf, type WebhookOutcome } from "./outcome.ts";
import {
  BATCH_FRAME_BYTES,
  batchContent,
  encodeRecord,
  rawContent,
  type WebhookContent,
} from "./record.ts";

/** The estimated traffic of one request besides its body: both heads and a share of a handshake. */
const REQUEST_BYTES = 1_024;
/** The limit of a batch while the broker is short of memory. */
const SMALL_BATCH_BYTES = 32 * 1024;
/** A larger record is encoded only if there is room for `COPIES` times its size. */
const LARGE_RECORD_BYTES = 256 * 1024;
const COPIES = 6;
/** After a 413, the limit of a batch grows by this factor with each accepted request. */
const GROWTH = 1.01;

// These two cause no traffic, so their retries must not wait for `parked_retry_bytes`.
const NO_ROOM: PeerRefusal = { kind: "busy", reason: NO_MEMORY, bytes: 1 };
const NO_RIGHT: PeerRefusal = {
  kind: "denied",
  reason: `${UNREADABLE}; grant that, or write wide_filters: narrow there to skip such topics`,
  bytes: 1,
};

interface BatchedRecord {
  readonly lane: BridgeLane;
  readonly parcel: Parcel;
  /** The record as JSON, or undefined if the payload is sent as it is. */
  readonly json: Uint8Array | undefined;
}

export class WebhookBatches {
  readonly parking: Parking;
  readonly #lanes: BridgeLane[] = [];
  /** The lanes that may have messages ready, in the order in which they are served. */
  readonly #readyLanes = new Set<BridgeLane>();
  /** There is more than one batch only while the parts of a split batch are tried. */
  #batches: BatchedRecord[][] = [];
  readonly #limit: BatchLimit;
  #mostBytes: number;
  #bodyBytes = 0;

  constructor(
    private readonly deps: BridgeContext,
    private readonly webhook: WebhookConfiguration,
    private readonly wake: () => void,
  ) {
    this.parking = new Parking(deps);
    this.#limit = new BatchLimit(webhook.batchRecords);
    this.#mostBytes = webhook.batchBytes;
  }

  lane(filter: string, stored: boolean): BridgeLane {
    const made = new BridgeLane(this.deps, this.parking, filter, stored, (lane) => {
      this.#readyLanes.add(lane);
      this.wake();
    });
    this.#lanes.push(made);
    return made;
  }

  /** The number of records in the request that is being sent, or that waits for its next try. */
  get inFlight(): number {
    return this.#batches[0]?.length ?? 0;
  }

  /** True if the current request is the retry of a record whose topic is held. */
  get isRetry(): boolean {
    return this.#batches[0]?.[0].parcel.heldFor !== undefined;
  }

  /** True if the current request is a retry of this held topic. */
  retries({ topic, owner }: TopicBackoff): boolean {
    const first = this.#batches[0]?.[0];
    return this.isRetry && first.lane.filter === owner.filter &&
      first.parcel.message.topic === topic;
  }

  /** Tries the topics again that wait for the ACL. Call it when the ACL has changed. */
  retryUnreadable(): void {
    for (const backoff of this.parking.backoffs) {
      if (backoff.refusal.reason === NO_RIGHT.reason) this.parking.retryNow(backoff);
    }
  }

  /**
   * Makes a held record ready, to find out whether the receiver is back. On its own schedule, a
   * large record would be tried much later than `retry_max`.
   */
  probe(): void {
    this.parking.retryNext(({ refusal }) =>
      refusal.kind === "busy" && refusal.reason !== NO_MEMORY
    );
    this.parking.wake();
  }

  countMemory(): () => void {
    return memory.add({
      name: BRIDGE_MEMORY,
      measure: (report) => {
        let bytes = this.#bodyBytes;
        for (const lane of this.#lanes) bytes += lane.bytes();
        for (const { json } of this.#batches.flat()) bytes += json?.length ?? 0;
        report(bytes, "bridge", this.deps.settings.name);
      },
    });
  }

  /** Returns what to send now, or undefined if nothing waits. */
  next(): WebhookContent | undefined {
    // A seek, a reload of the ACL, an expiry or a removal may have withdrawn records since the last try.
    this.#keepOnly((record) => {
      const { lane, parcel } = record;
      if (!parcel.finished && parcel.dropIfRemoved?.()) lane.finish(parcel);
      else if (this.#mayLeave(record)) return true;
      else this.#withhold(record);
      return false;
    });
    const batch = this.#batches[0] ?? this.#gather();
    this.#bodyBytes = 0;
    if (batch.length === 0) return undefined;
    this.#batches[0] = batch;
    const { records } = this.#limit;
    if (batch.length > records) this.#batches.splice(1, 0, batch.splice(records));
    if (this.webhook.format === "raw") return rawContent(batch[0].parcel.message);
    const content = batchContent(batch.map(({ json }) => json!));
    memory.grew(2 * (this.#bodyBytes = content.body.length));
    return content;
  }

  accepted(tookMs: number): void {
    this.#limit.accepted(this.inFlight, tookMs);
    this.#mostBytes = Math.min(this.webhook.batchBytes, this.#mostBytes * GROWTH);
    for (const { lane, parcel } of this.#batches.shift()!) {
      this.deps.sent++;
      this.parking.accepted++;
      parcel.accepted = true;
      lane.finish(parcel);
    }
  }

  /** Makes this batch and later ones smaller. The retry of a held record says nothing about them. */
  timedOut(tookMs: number): void {
    if (!this.isRetry) this.#limit.timedOut(this.inFlight, tookMs);
  }

  /**
   * Halves the first batch. If it has only one record, that record's topic is held instead. After a
   * crash or a time-out, the topic is parked only if the receiver accepts others, and nothing is
   * dropped.
   */
  refused(outcome: WebhookOutcome): void {
    const { kind } = outcome;
    const reason = explanationOf(outcome);
    const batch = this.#batches.shift()!;
    if (batch.length === 1) {
      const bytes = recordSize(batch[0].parcel.message) + REQUEST_BYTES;
      const timedOut = kind === "timed out";
      const isUnclear = kind === "crashed" || timedOut;
      return this.#hold(batch[0], { kind: isUnclear ? "busy" : "denied", reason, bytes, timedOut });
    }
    if (kind === "too large") this.#mostBytes = Math.max(this.#bodyBytes / 2, REQUEST_BYTES);
    const half = Math.ceil(batch.length / 2);
    this.#batches.unshift(batch.slice(0, half), batch.slice(half));
  }

  /** Counts the messages that wait only in memory as lost. Call it when the webhook has stopped. */
  abandon(): void {
    for (const lane of this.#lanes.filter(({ stored }) => !stored)) {
      const count = lane.unfinished;
      const reason = "the webhook stopped, and the message was only in memory";
      if (count > 0) this.deps.notSent("broadcast_refused", lane.filter, reason, count);
    }
  }

  #hold({ lane, parcel }: Omit<BatchedRecord, "json">, refusal: PeerRefusal): void {
    if (!lane.stored && refusal.kind === "denied") return lane.refuse(parcel, refusal);
    lane.pause(parcel, refusal);
    // The topic's later records must not overtake this one, so they go back to their lane.
    this.#keepOnly((later) => {
      if (later.lane !== lane || orderKeyIn(later.parcel) !== orderKeyIn(parcel)) return true;
      lane.resend(later.parcel);
      return false;
    });
  }

  #keepOnly(wanted: (record: BatchedRecord) => boolean): void {
    this.#batches = this.#batches.map((batch) => batch.filter(wanted))
      .filter(({ length }) => length > 0);
  }

  #gather(): BatchedRecord[] {
    const { format } = this.webhook;
    const mostBytes = Math.min(this.#mostBytes, memory.short ? SMALL_BATCH_BYTES : Infinity);
    const batch: BatchedRecord[] = [];
    let bytes = BATCH_FRAME_BYTES;
    for (const lane of this.#readyLanes) {
      const parcel = lane.ready.peek();
      // A record that was refused before goes alone, so that it cannot spoil another batch.
      const alone = format === "raw" || parcel?.heldFor !== undefined;
      const size = parcel === undefined ? 0 : recordSize(parcel.message);
      if (batch.length > 0 && (alone || bytes + size > mostBytes)) break;
      this.#readyLanes.delete(lane);
      if (parcel === undefined) continue;
      // Adding the lane again moves it to the end, so this loop visits it again after the others.
      this.#readyLanes.add(lane);
      if (!parcel.finished && parcel.dropIfRemoved?.()) {
        lane.finish(lane.ready.shift()!);
        continue;
      }
      if (!this.#mayLeave({ lane, parcel })) {
        this.#withhold({ lane, parcel: lane.ready.shift()! });
        continue;
      }
      if (size > LARGE_RECORD_BYTES && !memory.hasRoom(COPIES * size, COPIES * size / 2)) {
        if (batch.length > 0) break;
        this.#hold({ lane, parcel: lane.ready.shift()! }, NO_ROOM);
        continue;
      }
      const json = format === "raw" ? undefined : encodeRecord(parcel.message);
      bytes += (json?.length ?? 0) + 1;
      if (batch.length > 0 && bytes > mostBytes) break;
      batch.push({ lane, parcel: lane.ready.shift()!, json });
      if (alone || batch.length === this.#limit.records) break;
    }
    return batch;
  }

  #mayLeave({ parcel }: Omit<BatchedRecord, "json">): boolean {
    const { localTopic, topic, clientId } = parcel.message;
    return !parcel.finished && !this.#isExpired(parcel) &&
      this.deps.rightTo(localTopic ?? topic, clientId) === "send";
  }

  /** Drops a record that may not leave, or holds its topic until the ACL is corrected. */
  #withhold({ lane, parcel }: Omit<BatchedRecord, "json">): void {
    if (parcel.finished) return;
    const { deps } = this;
    const { topic, localTopic = topic, clientId } = parcel.message;
    if (this.#isExpired(parcel)) deps.unsent.expired++;
    else if (!lane.stored) deps.notSent("denied", localTopic, UNREADABLE);
    else if (!deps.skips(localTopic, clientId)) return lane.pause(parcel, NO_RIGHT);
    lane.finish(parcel);
  }

  #isExpired({ perishable, message }: Parcel): boolean {
    const { context, whyDown } = this.deps;
    return perishable && isExpired(message, context.clock.wall(), whyDown === undefined);
  }
}

/** A limit that keeps failing to grow is still tried again after this many accepted requests. */
const LONGEST_WAIT = 32;
/** A request that takes less than this share of the time of a time-out can safely be doubled. */
const QUICK_SHARE = 1 / 4;

/**
 * The number of records that a request may have. A time-out halves it, and accepted requests double
 * it again. Each doubling that times out makes the next one wait twice as long, because the receiver
 * does the work of such a request twice.
 */
export class BatchLimit {
  records: number;
  #wait = 1;
  #accepted = 0;
  #hasGrown = false;
  #timedOutMs = 0;

  constructor(private readonly most: number) {
    this.records = most;
  }

  timedOut(records: number, tookMs: number): void {
    this.records = Math.min(this.records, Math.ceil(records / 2));
    if (this.#hasGrown) this.#wait = Math.min(2 * this.#wait, LONGEST_WAIT);
    this.#hasGrown = false;
    this.#accepted = 0;
    this.#timedOutMs = tookMs;
  }

  accepted(records: number, tookMs: number): void {
    const wasFull = records >= this.records;
    if (this.#hasGrown && wasFull) this.#wait = 1;
    const isQuick = tookMs < this.#timedOutMs * QUICK_SHARE;
    if (++this.#accepted < this.#wait && !(isQuick && wasFull)) return;
    this.#hasGrown = this.records < this.most;
    this.records = Math.min(this.most, 2 * this.records);
    this.#accepted = 0;
  }
}
