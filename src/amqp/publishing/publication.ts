import type { Copies } from "../../broker/publishing/copies.ts";
import type { PublishCallback } from "../../broker/publishing/publish.ts";
import type { Refusal as MqttRefusal } from "../../broker/refusals/reason.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Log } from "../../platform/log.ts";
import type { AmqpCopyRow } from "../../storage/amqp.ts";
import type { Provider, PublishEntry, StorageFailure } from "../../storage/contract.ts";
import type { AmqpCounters, MissCause } from "../counters.ts";
import { type AmqpMessage, bodyBytes } from "../message.ts";
import type { QueueEntry } from "../queues/entry.ts";
import type { AmqpQueue, Bound } from "../queues/queue.ts";
import type { AmqpRefusal } from "../reply.ts";
import { withHeader } from "../wire/headers.ts";
import type { PropertyNotes } from "../wire/properties.ts";
import { keepsBlindKeys } from "./death.ts";

/** Bytes of a row beside its message, for the provider's bound on what waits. */
const ROW_BYTES = 64;

const NO_ROWS: readonly AmqpCopyRow[] = [];

/** What became of a publish: kept, not kept, or turned away by the rules of MQTT. */
export type PublishOutcome = "stored" | StorageFailure | MqttRefusal;

/** A queue that had no room for a copy. */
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
 * One message on its way into the queues it was routed to: stored first where it has to be, then ready
 * in memory, or nothing of it at all.
 */
export class Publication implements PublishEntry, Copies, PublishCallback {
  /** Without `BCC`. */
  readonly message: AmqpMessage;
  /** Empty when nothing has to be stored. */
  rows = NO_ROWS;
  bytes = 0;
  /** Undefined until it is known. */
  outcome: PublishOutcome | undefined;
  /** Runs once, in the turn in which the outcome is known. */
  decided: (() => void) | undefined;
  /** Where it is published into MQTT as well, which then decides the outcome. */
  handOver: (() => void) | undefined;
  /** Somebody takes it who is no AMQP queue: a subscriber, a channel. */
  takenElsewhere = false;
  /** Whom MQTT traces a refusal to. */
  user = "";
  /** Only a suspended binding would have routed it, so its publisher is to be refused. */
  onlySuspended = false;
  /** Set when the ACL file withheld every copy. The publish is then refused. */
  denied: AmqpRefusal | undefined;
  #full: Full[] | undefined;
  #missed: { readonly queue: AmqpQueue; readonly cause: MissCause }[] | undefined;
  readonly #entries: QueueEntry<AmqpQueue>[] = [];
  #written = false;

  /** @param notes its `expiration` is valid */
  constructor(
    private readonly published: AmqpMessage,
    readonly notes: PropertyNotes,
    private readonly host: PublicationHost,
  ) {
    this.message = notes.furtherKeys ? withHeader(published, "BCC", undefined) : published;
  }

  #messageIn(queue: AmqpQueue): AmqpMessage {
    return keepsBlindKeys(queue.policy) ? this.published : this.message;
  }

  get provider(): Provider {
    return this.host.provider;
  }

  /** Whether it was addressed to anybody, even to a full queue that was skipped. */
  get routed(): boolean {
    return this.entered || this.takenElsewhere || this.#full !== undefined;
  }

  /** Whether it has a place in some queue. */
  get entered(): boolean {
    return this.#entries.length > 0;
  }

  /** A queue that refuses it, one at a bound of the broker first. The others keep their copies. */
  get full(): Full | undefined {
    return this.#full?.findLast(({ bound }) => bound !== "x-max-length") ?? this.#full?.[0];
  }

  /** The full queues that `mayMiss` accepts go without their copy, and do not refuse the publish. */
  skipFull(mayMiss: (queue: AmqpQueue) => boolean): void {
    this.#full = this.#full?.filter(({ queue }) => {
      if (!mayMiss(queue)) return true;
      this.miss(queue, "queue_full");
      return false;
    });
  }

  /** `queue` goes without its copy. That is counted by `enqueue`, so not for a publish that fails. */
  miss(queue: AmqpQueue, cause: MissCause): void {
    (this.#missed ??= []).push({ queue, cause });
  }

  /** Takes a place in `queue` if it has room. Before the publish is submitted. */
  offer(queue: AmqpQueue, slack?: number): void {
    const bound = queue.boundReached(bodyBytes(this.message), this.notes.persistent, slack);
    if (bound === undefined) return this.enter(queue);
    (this.#full ??= []).push({ queue, bound });
    reportFull(this.host, queue, bound);
    if (bound === "x-max-length" && queue.policy.deadLettersRefused) {
      queue.turnAway(this.#messageIn(queue));
    }
  }

  /** Takes a place in `queue` whatever its bounds say. */
  enter(queue: AmqpQueue): void {
    const { notes, host } = this;
    const message = this.#messageIn(queue);
    const entry = queue.admit(message, host.nextSeq(), notes.persistent, notes.priority);
    this.#entries.push(entry);
    if (!entry.durable) return;
    const ttlMs = this.#ttlIn(queue);
    const row: AmqpCopyRow = {
      kind: "amqp-copy",
      queue: queue.id,
      seq: entry.seq,
      exchange: message.exchange,
      routingKey: message.routingKey,
      content: message.content,
      propertyBytes: message.propertyBytes,
      priority: entry.priority,
      ttlMs: ttlMs === Infinity ? undefined : ttlMs,
      enqueuedAt: ttlMs === Infinity ? 0n : host.clock.wall(),
      offset: 0,
    };
    if (this.rows === NO_ROWS) this.rows = [row];
    else (this.rows as AmqpCopyRow[]).push(row);
    this.bytes += message.content.length + ROW_BYTES;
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

  accepted(): void {}

  refused(written: boolean): void {
    this.#written = written;
  }

  answered(_token: number, refusal: MqttRefusal | undefined): void {
    this.#decide(refusal ?? "stored");
  }

  // ------------------------------------------------------------------------------ the outcome

  /** Makes the copies ready; the caller keeps the order of publishes. */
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

  /** Nothing was published. What a provider has stored that could not know goes again. */
  withdraw(): void {
    for (const entry of this.#entries) entry.source.withdraw(entry, this.#written);
  }
}

/** A bound that nobody declared is news to the operator. */
export function reportFull(host: PublicationHost, { name: queue }: AmqpQueue, bound: Bound): void {
  host.counters.queueFull++;
  if (bound === "x-max-length") return;
  host.log.warn("an AMQP queue is full and refuses messages", { queue, bound });
}
