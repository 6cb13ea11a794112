import type { Copies } from "../../broker/publishing/copies.ts";
import type { Patience } from "../../broker/publishing/patience.ts";
import type { PublishCallback } from "../../broker/publishing/publish.ts";
import type { Refusal as MqttRefusal } from "../../broker/refusals/reason.ts";
import type { Clock } from "../../platform/time/clock.ts";
import type { Log } from "../../platform/log/log.ts";
import type { AmqpCopyRow } from "../../storage/contract/amqp.ts";
import type { Provider, PublishEntry, StorageFailure } from "../../storage/contract.ts";
import type { AmqpCounters, MissCause } from "../counters.ts";
import { type AmqpMessage, bodyBytes, wholeContent, WORTH_SHARING_BYTES } from "../message.ts";
import type { QueueEntry } from "../queues/entry.ts";
import type { AmqpQueue, Bound } from "../queues/queue.ts";
import type { AmqpRefusal } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import type { PropertyNotes } from "../wire/properties.ts";
import { keepsBlindKeys } from "./death.ts";

/** The estimated overhead of a row, which counts towards the provider's limit on pending writes. */
const ROW_BYTES = 64;

/** For a smaller body, a reference and its index entry would take more space than a copy. */
const SMALLEST_SHARED_BYTES = 64;

const NO_ROWS: readonly AmqpCopyRow[] = [];

export type PublishOutcome = "stored" | StorageFailure | MqttRefusal;

interface Full {
  readonly queue: AmqpQueue;
  readonly bound: Bound;
}

export interface PublicationHost {
  readonly provider: Provider;
  readonly clock: Clock;
  readonly log: Log;
  readonly counters: AmqpCounters;
  nextSeq(): number;
}

/**
 * A message that is being added to the queues that it was routed to. The copies for durable queues
 * are stored first, and then all copies become available to consumers. If storing fails, no queue
 * gets the message.
 */
export class Publication implements PublishEntry, Copies, PublishCallback {
  /** The message without its `BCC` header. */
  readonly message: AmqpMessage;
  /** One row for each queue that stores the message. */
  rows = NO_ROWS;
  bytes = 0;
  /** Undefined while the publish is pending. */
  outcome: PublishOutcome | undefined;
  /** It runs once, as soon as the publish has succeeded or failed. */
  decided: (() => void) | undefined;
  /**
   * Forwards the message to MQTT, and that publish decides the outcome. Undefined if the message
   * stays within AMQP.
   */
  handOver: (() => void) | undefined;
  /** Called in place of `handOver` if the publish is refused for lack of the lease. */
  unsubmitted: (() => void) | undefined;
  /** The message is persistent, or `transient_qos` makes MQTT treat it so. */
  crossesAsPersistent = false;
  /** A channel or an MQTT subscription matches the message, even if its session is offline. */
  matchedElsewhere = false;
  /** Something outside AMQP gets or keeps the message. It is known only after `handOver`. */
  takenElsewhere = false;
  /** A topic on which an offline MQTT session misses the message, because it keeps no QoS 0. */
  missedOffline: string | undefined;
  /** The publisher is told if nothing takes the message. */
  mandatory = false;
  /** The publisher's user name, for reporting a refusal by the MQTT side. */
  user = "";
  orderKey: symbol | undefined;
  /** Nobody is promised that the message is on disk, so it causes no flush. */
  unpromised = false;
  /** The publisher uses neither confirms nor a transaction. */
  unconfirmed = false;
  /** Set if the message goes only to MQTT, where it may wait to share a commit. */
  patience: Patience | undefined;
  /** Only suspended bindings match the message, so the publish is refused. */
  onlySuspended = false;
  /**
   * The message reached nobody, because the provider of AMQP keeps the MQTT sessions too and is at
   * its `max_bytes`. The publish succeeds all the same.
   */
  lostAtBound = false;
  /** A table takes the message's topic, but gets no row of this size. */
  tooLargeForRow = false;
  /** Set if the ACL blocked the message from all its destinations. */
  denied: AmqpRefusal | undefined;
  /** The name of a destination queue that is among the largest users of memory, if any. */
  largeQueue: string | undefined;
  /** See `QueueEntry.diedIn`. Set it before `offer()`. */
  diedIn: QueueEntry["diedIn"];
  /** The MQTT publishes without a result yet. There is one for each topic. */
  unanswered = 1;
  #refusal: MqttRefusal | undefined;
  #full: Full[] | undefined;
  #missed: { readonly queue: AmqpQueue; readonly cause: MissCause }[] | undefined;
  readonly #entries: QueueEntry<AmqpQueue>[] = [];
  #written = false;
  #joined: Map<AmqpMessage, Uint8Array> | undefined;

  /**
   * The `expiration` in `notes` must be valid. `storedBody` is the id of a body that is already
   * stored, and must stay in storage until this publish has been written.
   */
  constructor(
    private readonly published: AmqpMessage,
    readonly notes: PropertyNotes,
    private readonly host: PublicationHost,
    private readonly storedBody?: number,
  ) {
    this.message = notes.furtherKeys ? withHeader(published, "BCC", undefined) : published;
  }

  #messageIn(queue: AmqpQueue): AmqpMessage {
    return keepsBlindKeys(queue.policy) ? this.published : this.message;
  }

  get provider(): Provider {
    return this.host.provider;
  }

  get isAmqp(): true {
    return true;
  }

  /** A queue counts even if it was too full to accept the message. */
  get routed(): boolean {
    return this.entered || this.takenElsewhere || this.#full !== undefined;
  }

  get isReturned(): boolean {
    return this.mandatory && !this.routed;
  }

  get entered(): boolean {
    return this.#entries.length > 0;
  }

  /**
   * The full queue that the publisher's error names, if any. The other queues still receive the
   * message. A broker-wide limit is named in preference to an `x-max-length`.
   */
  get full(): Full | undefined {
    return this.#full?.findLast(({ bound }) => bound !== "x-max-length") ?? this.#full?.[0];
  }

  /** A full queue for which `mayMiss` returns true misses the message and causes no error. */
  skipFull(mayMiss: (queue: AmqpQueue) => boolean): void {
    this.#full = this.#full?.filter(({ queue }) => {
      if (!mayMiss(queue)) return true;
      this.miss(queue, "queue_full");
      return false;
    });
  }

  /** The miss is counted only if the publish succeeds. */
  miss(queue: AmqpQueue, cause: MissCause): void {
    (this.#missed ??= []).push({ queue, cause });
  }

  /** Reserves space, or records that the queue is full. Call it before the message is stored. */
  offer(queue: AmqpQueue, slack?: number): void {
    const bound = queue.boundReached(bodyBytes(this.message), this.notes.persistent, slack);
    if (queue.isLarge) this.largeQueue = queue.uniqueName;
    if (bound === undefined) return this.enter(queue);
    (this.#full ??= []).push({ queue, bound });
    reportFull(this.host, queue, bound);
    if (bound === "x-max-length" && queue.policy.deadLettersRefused) {
      queue.turnAway(this.#messageIn(queue), this.diedIn);
    }
  }

  /** Reserves space for the message in `queue`, even if the queue is full. */
  enter(queue: AmqpQueue): void {
    const { notes, host } = this;
    const message = this.#messageIn(queue);
    const entry = queue.admit(message, host.nextSeq(), notes.persistent, notes.priority);
    entry.diedIn = this.diedIn;
    if (notes.furtherKeys && message === this.published) queue.hasBccMessages = true;
    this.#entries.push(entry);
    if (!entry.durable) return;
    const ttlMs = this.#ttlIn(queue);
    const bodyId = entry.bodyId = this.storedBody ?? this.#shareBody(entry.bytes);
    const content = this.storedBody === undefined
      ? this.#wholeContent(message)
      : message.content.slice(0, message.propertyBytes);
    const row: AmqpCopyRow = {
      kind: "amqp-copy",
      queue: queue.id,
      seq: entry.seq,
      exchange: message.exchange,
      routingKey: message.routingKey,
      content,
      bodyId,
      propertyBytes: message.propertyBytes,
      priority: entry.priority,
      ttlMs: ttlMs === Infinity ? undefined : ttlMs,
      enqueuedAt: ttlMs === Infinity ? 0n : host.clock.wall(),
      offset: 0,
    };
    if (this.rows === NO_ROWS) this.rows = [row];
    else (this.rows as AmqpCopyRow[]).push(row);
    this.bytes += content.length + ROW_BYTES;
  }

  /** The result is cached, so that each message is copied only once. */
  #wholeContent(message: AmqpMessage): Uint8Array {
    if (message.body === undefined) return message.content;
    const joined = this.#joined ??= new Map();
    if (!joined.has(message)) joined.set(message, wholeContent(message));
    return joined.get(message)!;
  }

  /**
   * Returns the id of a body that all rows share, or undefined if sharing saves too little. Call it
   * before adding another row. Only the last row carries a shared body, so that it is written once.
   * This removes the body from the earlier rows, and the caller must put it in the new one.
   */
  #shareBody(bytes: number): number | undefined {
    const rows = this.rows as AmqpCopyRow[];
    if (rows.length * bytes < WORTH_SHARING_BYTES || bytes < SMALLEST_SHARED_BYTES) {
      return undefined;
    }
    const bodyId = rows[0].seq;
    const isNew = rows[0].bodyId === undefined;
    for (let i = isNew ? 0 : rows.length - 1; i < rows.length; i++) {
      rows[i] = { ...rows[i], bodyId, content: rows[i].content.subarray(0, rows[i].propertyBytes) };
      this.bytes -= bytes;
    }
    if (isNew) { for (const entry of this.#entries) if (entry.durable) entry.bodyId = bodyId; }
    return bodyId;
  }

  #ttlIn({ policy: { messageTtlMs } }: AmqpQueue): number {
    const { expiration } = this.notes;
    return expiration === undefined ? messageTtlMs : Math.min(Number(expiration), messageTtlMs);
  }

  settled(failure: StorageFailure | undefined): void {
    this.#decide(failure ?? "stored");
  }

  #decide(outcome: PublishOutcome): void {
    this.outcome = outcome;
    this.decided?.();
  }

  // --------------------------------------------------- where it crosses over into MQTT

  accepted(): void {
    // The publish to a further topic can still fail. The stored copies must then be deleted.
    this.#written = true;
  }

  refused(written: boolean): void {
    this.#written = written;
  }

  reachedNobody(full: Provider): void {
    // Among several topics, another may have reached somebody.
    this.lostAtBound = full === this.provider && !this.entered && !this.notes.furtherKeys;
  }

  answered(_token: number, refusal: MqttRefusal | undefined): void {
    // Of several topics, the one that storage lost counts most, because the publisher must be told.
    if (refusal?.failure !== undefined && !refusal.passedOn) this.#refusal = refusal;
    else this.#refusal ??= refusal;
    if (--this.unanswered === 0) this.#decide(this.#refusal ?? "stored");
  }

  // ------------------------------------------------------------------------------ the outcome

  /** Call it for successful publishes in the order in which they arrived. */
  enqueue(): void {
    for (const entry of this.#entries) entry.source.enqueue(entry, this.#ttlIn(entry.source));
    if (this.missedOffline !== undefined && !this.isReturned) {
      reportOffline(this.host, this.missedOffline);
    }
    if (this.#missed === undefined) return;
    const { counters, log } = this.host;
    for (const { queue, cause } of this.#missed) {
      counters.missed.add(cause);
      if (queue.missed++ > 0) continue;
      log.warn("an AMQP queue missed a message; further ones are only counted", {
        queue: queue.name,
        cause,
      });
    }
  }

  /** Releases the space reserved in the queues, and deletes any copies that were already stored. */
  withdraw(): void {
    for (const entry of this.#entries) entry.source.withdraw(entry, this.#written);
  }
}

function reportOffline({ counters, log }: PublicationHost, topic: string): void {
  counters.skippedToMqtt.add("session_offline");
  if (counters.skippedToMqtt.get("session_offline") > 1) return;
  log.warn("an offline MQTT session missed an AMQP message; further ones are only counted", {
    topic,
    hint: "publish persistent messages or set broker.amqp.transient_qos: 1, and subscribe at QoS 1",
  });
}

export function reportFull(host: PublicationHost, { name: queue }: AmqpQueue, bound: Bound): void {
  host.counters.queueFull++;
  if (bound === "x-max-length") return;
  host.log.warn("an AMQP queue is full and refuses messages", { queue, bound });
}
