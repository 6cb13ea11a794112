import type { Copies } from "../../broker/publishing/copies.ts";
import type { PublishCallback } from "../../broker/publishing/publish.ts";
import type { Refusal as MqttRefusal } from "../../broker/refusals/reason.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Log } from "../../platform/log.ts";
import type { AmqpCopyRow } from "../../storage/amqp.ts";
import type { Provider, PublishEntry, StorageFailure } from "../../storage/contract.ts";
import type { AmqpCounters, MissCause } from "../counters.ts";
import { type AmqpMessage, bodyBytes, wholeContent, WORTH_SHARING_BYTES } from "../message.ts";
import type { QueueEntry } from "../queues/entry.ts";
import type { AmqpQueue, Bound } from "../queues/queue.ts";
import type { AmqpRefusal } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import type { PropertyNotes } from "../wire/properties.ts";
import { keepsBlindKeys } from "./death.ts";

/**
 * The estimated overhead of one stored message row, in bytes. It counts towards the storage
 * provider's limit on pending writes.
 */
const ROW_BYTES = 64;

/**
 * The smallest message body that is stored once and shared between queues. For a smaller body, a
 * reference and its index entry would take more space than a copy.
 */
const SMALLEST_SHARED_BYTES = 64;

const NO_ROWS: readonly AmqpCopyRow[] = [];

/**
 * The outcome of an AMQP publish: success, a storage failure, or a refusal that occurred when the
 * message was forwarded to MQTT.
 */
export type PublishOutcome = "stored" | StorageFailure | MqttRefusal;

/** A queue that was too full to accept the message, and the limit that it reached. */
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
  /**
   * The database rows to insert, one for each queue that stores the message durably. The list is
   * empty if nothing has to be stored.
   */
  rows = NO_ROWS;
  bytes = 0;
  /** The outcome of the publish, or undefined while it is pending. */
  outcome: PublishOutcome | undefined;
  /** A callback that runs once, as soon as the publish has succeeded or failed. */
  decided: (() => void) | undefined;
  /**
   * A function that forwards the message to MQTT. The result of that MQTT publish becomes the
   * result of this AMQP publish. It is undefined if the message stays within AMQP.
   */
  handOver: (() => void) | undefined;
  /** True if the message has a receiver outside AMQP, such as an MQTT subscriber. */
  takenElsewhere = false;
  /** The publisher's user name. It is used to report the error if forwarding to MQTT is refused. */
  user = "";
  /**
   * True if the message reached no queue because its bindings are suspended. A binding is suspended
   * when its creator loses the permission for it. The publish is then refused.
   */
  onlySuspended = false;
  /**
   * The error for the publisher if the ACL blocked the message from all its destinations. It is
   * undefined in all other cases.
   */
  denied: AmqpRefusal | undefined;
  /** The name of a destination queue that is among the largest users of memory, if any. */
  largeQueue: string | undefined;
  /**
   * The queues that have already dead-lettered this message. To prevent a loop, the message must
   * not enter them again. The list is cleared when a client publishes or rejects the message. Set
   * this field before `offer()`.
   */
  diedIn: QueueEntry["diedIn"];
  /**
   * The number of MQTT publishes for this AMQP message that have no result yet. There is one MQTT
   * publish for each topic that the message is forwarded to.
   */
  unanswered = 1;
  #refusal: MqttRefusal | undefined;
  #full: Full[] | undefined;
  #missed: { readonly queue: AmqpQueue; readonly cause: MissCause }[] | undefined;
  readonly #entries: QueueEntry<AmqpQueue>[] = [];
  #written = false;
  #joined: Map<AmqpMessage, Uint8Array> | undefined;

  /**
   * @param notes the message's parsed properties. Their `expiration` must be valid.
   * @param storedBody the storage id of the body, if the body is already stored. That body must
   *   stay in storage until this publish has been written.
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

  /**
   * Whether the message matched any destination. A queue counts even if it was too full to accept
   * the message.
   */
  get routed(): boolean {
    return this.entered || this.takenElsewhere || this.#full !== undefined;
  }

  /** Whether at least one queue has reserved space for the message. */
  get entered(): boolean {
    return this.#entries.length > 0;
  }

  /**
   * A destination queue that refused the message because it was full, or undefined if there is
   * none. The error for the publisher names this queue. The other queues still receive the message.
   *
   * If several queues are full, one that reached a broker-wide limit is preferred over one that
   * reached its own `x-max-length`.
   */
  get full(): Full | undefined {
    return this.#full?.findLast(({ bound }) => bound !== "x-max-length") ?? this.#full?.[0];
  }

  /**
   * Lets the publish succeed although some destination queues are full. Each full queue for which
   * `mayMiss` returns true is skipped: it does not get the message and causes no error.
   */
  skipFull(mayMiss: (queue: AmqpQueue) => boolean): void {
    this.#full = this.#full?.filter(({ queue }) => {
      if (!mayMiss(queue)) return true;
      this.miss(queue, "queue_full");
      return false;
    });
  }

  /**
   * Records that `queue` does not get this message, and why. If the publish later succeeds, this is
   * counted in the metric of missed messages.
   */
  miss(queue: AmqpQueue, cause: MissCause): void {
    (this.#missed ??= []).push({ queue, cause });
  }

  /**
   * Reserves space for the message in `queue`, or records that the queue is full. Call it before
   * the message is sent to storage.
   */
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
    if (notes.furtherKeys && message === this.published) queue.tookBlindKeys = true;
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

  /**
   * Returns the properties and the body of a message in one buffer. The buffer is cached, so that
   * each message is copied only once.
   */
  #wholeContent(message: AmqpMessage): Uint8Array {
    if (message.body === undefined) return message.content;
    const joined = this.#joined ??= new Map();
    if (!joined.has(message)) joined.set(message, wholeContent(message));
    return joined.get(message)!;
  }

  /**
   * Lets all destination queues share one stored copy of the message body, if that saves enough
   * space. Returns the id of the shared body, or undefined if the body is not shared.
   *
   * Each queue has its own database row. Call this method before adding another row. Only the last
   * row carries a shared body, so that the body is written once. This method therefore removes the
   * body from the earlier rows, and the caller must put it in the new row.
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

  answered(_token: number, refusal: MqttRefusal | undefined): void {
    this.#refusal ??= refusal;
    if (--this.unanswered === 0) this.#decide(this.#refusal ?? "stored");
  }

  // ------------------------------------------------------------------------------ the outcome

  /**
   * Makes the message available to consumers in all its queues. Call it for successful publishes in
   * the order in which they arrived.
   */
  enqueue(): void {
    for (const entry of this.#entries) entry.source.enqueue(entry, this.#ttlIn(entry.source));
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

  /**
   * Undoes a failed publish. It releases the space reserved in the queues, and deletes any copies
   * that were already stored.
   */
  withdraw(): void {
    for (const entry of this.#entries) entry.source.withdraw(entry, this.#written);
  }
}

/**
 * Counts in the metrics that a full queue refused a message. It also logs a warning if the queue
 * reached a broker-wide limit, and not its own `x-max-length`.
 */
export function reportFull(host: PublicationHost, { name: queue }: AmqpQueue, bound: Bound): void {
  host.counters.queueFull++;
  if (bound === "x-max-length") return;
  host.log.warn("an AMQP queue is full and refuses messages", { queue, bound });
}
