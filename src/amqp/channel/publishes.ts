import type { Patience } from "../../broker/publishing/patience.ts";
import { Reason, type Refusal } from "../../broker/refusals/reason.ts";
import { ChannelFull, isAtBound, StorageFailure } from "../../storage/contract.ts";
import { CROSSING_EXCHANGE, DEFAULT_EXCHANGE } from "../exchanges/exchange.ts";
import type { Publication, PublishOutcome } from "../publishing/publication.ts";
import { type AmqpPublisher, storesRows } from "../publishing/publishing.ts";
import type { AmqpQueue } from "../queues/queue.ts";
import { type AmqpRefusal, isRefusal, refuse, Reply, storageRefusal } from "../reply.ts";
import type { PublishContent } from "./content.ts";
import type { OpenChannel } from "./link.ts";
import type { ChannelSteps, PublishStep } from "./steps.ts";
import { Transaction } from "./transaction.ts";
import { NO_AMQP_MEMORY } from "../memory_use.ts";
import { OUT_OF_MEMORY } from "../../broker/memory_use.ts";

/** Handles the publishes of one channel: plain, with publisher confirms, or in transactions. */
export class Publishes implements AmqpPublisher {
  /** Holds this channel's direct replies (`amq.rabbitmq.reply-to`) until they can be written. */
  replyQueue: AmqpQueue | undefined;
  transaction: Transaction | undefined;
  #committing = false;
  #confirms: Confirms | undefined;
  #patience: Patience | undefined;
  readonly #decided = () => this.steps.proceed();

  constructor(readonly channel: OpenChannel, private readonly steps: ChannelSteps) {}

  get user(): string {
    return this.channel.link.user;
  }

  get claimedUser(): string {
    return this.channel.link.claimedUser;
  }

  get replyAddress(): string | undefined {
    return this.replyQueue?.deleted ? undefined : this.replyQueue?.name;
  }

  selectConfirms(): AmqpRefusal | undefined {
    const { channel } = this;
    if (this.transaction) {
      return refuse(Reply.PreconditionFailed, "cannot switch from tx to confirm mode");
    }
    this.#confirms ??= new Confirms(
      (stored, deliveryTag, multiple) => {
        if (stored) channel.write("basic.ack", { deliveryTag, multiple });
        else channel.write("basic.nack", { deliveryTag, multiple, requeue: false });
      },
      () => channel.link.outbound.confirmsWait(this),
    );
    return undefined;
  }

  selectTransactions(): AmqpRefusal | undefined {
    if (this.#confirms) {
      return refuse(Reply.PreconditionFailed, "cannot switch from confirm to tx mode");
    }
    const { deliveries, link } = this.channel;
    this.transaction ??= new Transaction(deliveries, link.partial, link.name);
    return undefined;
  }

  get confirming(): boolean {
    return this.#confirms !== undefined;
  }

  flushConfirms(): void {
    this.#confirms?.flush();
  }

  add(content: PublishContent): void {
    this.channel.link.host.counters.published++;
    const step = new Publish(content, this);
    if (!this.steps.idle) {
      step.waits();
      return this.steps.add(step);
    }
    step.start();
    if (step.ready) return step.finish();
    step.waits();
    this.steps.addStarted(step);
  }

  /** Returns undefined if the message waits for tx.commit, or if the channel has already failed. */
  start({ message, notes, publish }: PublishContent): Publication | AmqpRefusal | undefined {
    const { channel, transaction } = this;
    // A failed channel publishes nothing more. A lost connection still publishes the messages that
    // arrived completely.
    if (channel.failed) return undefined;
    const { publishing } = channel.link;
    const accepted = publishing.accept(message, notes, this);
    if (isRefusal(accepted) || transaction !== undefined) {
      const refusal = isRefusal(accepted)
        ? accepted
        : transaction!.publish(accepted, publish.mandatory);
      if (refusal === undefined) return undefined;
      channel.link.host.refusals.add(channel.link, refusal, "basic.publish", message);
      channel.willFail();
      return refusal;
    }
    const publication = publishing.place(accepted, publish.mandatory, channel.link.orderKey);
    if (publication.largeQueue !== undefined) channel.link.memoryPace.feeds(publication.largeQueue);
    publication.unpromised = this.#promisesNothing(publication);
    publication.unconfirmed = !this.confirming;
    this.#notePace(publication);
    if (this.confirming && this.#lacksLease(publication)) {
      publication.unsubmitted?.();
      publication.settled(LEASE_ENDED);
    } else publishing.submit(publication);
    publication.decided = this.#decided;
    return publication;
  }

  /** A confirm promises a transient message only where all are kept, as in a quorum queue or a job queue. */
  #promisesNothing({ notes, crossesAsPersistent, rows, message }: Publication): boolean {
    if (notes.persistent || crossesAsPersistent) return false;
    return !this.confirming || rows.length === 0 && message.exchange !== DEFAULT_EXCHANGE;
  }

  /** The consumers of a queue wait for its messages, so those never wait to share a commit. */
  #notePace(publication: Publication): void {
    if (publication.handOver === undefined || publication.entered) {
      return this.#patience?.stopWaiting();
    }
    if (this.#patience === undefined) {
      const patience = this.#patience = this.channel.link.publishing.newPatience();
      this.steps.methodWaits = () => patience.stopWaiting();
    }
    publication.patience = this.#patience;
    this.#patience.sent();
  }

  /**
   * Whether this broker has lost its lease on the database, so that another may have taken over the
   * queues. Only publishes that write nothing need this check. For others, the write itself fails.
   */
  #lacksLease({ rows, crossesAsPersistent }: Publication): boolean {
    return rows.length === 0 && !crossesAsPersistent &&
      this.channel.link.host.provider.unconfirmed === true;
  }

  /** Publishes finish in the order of arrival. A basic.return goes out before the confirm. */
  finish(publication: Publication): void {
    const { channel } = this;
    const { outcome } = publication;
    publication.patience?.answered();
    this.#carryOut(publication);
    const refusal = outcome === "stored" ? routingRefusal(publication) : this.#failure(outcome!);
    if (refusal !== undefined) this.#trace(publication, refusal);
    if (!channel.link.open) return;
    const { counters } = channel.link.host;
    const confirms = this.#confirms;
    if (refusal?.code === Reply.AccessRefused) channel.fail(refusal, "basic.publish");
    else if (confirms !== undefined) {
      if (refusal !== undefined) return confirms.refuse(confirms.next());
      counters.confirmed++;
      confirms.acknowledge(confirms.next());
    } else {
      const exception = this.#exceptionOf(publication, refusal);
      if (exception !== undefined) channel.fail(exception, "basic.publish");
    }
  }

  /** Without confirms, only an exception can say that a message which was to be stored is lost. */
  #exceptionOf(publication: Publication, refusal: AmqpRefusal | undefined) {
    const { full, notes, lostAtBound } = publication;
    const outcome = publication.outcome!;
    if (refusal === NO_AMQP_MEMORY || outcome instanceof StorageFailure) return refusal;
    if (outcome !== "stored") {
      this.channel.link.host.counters.skippedToMqtt.add("refused");
      const failure = lossInCrossing(outcome, publication);
      // A full channel is like a full queue, and is no reason to block other publishers.
      return failure instanceof ChannelFull ? refusal : failure && this.#failure(failure);
    }
    if (lostAtBound && this.channel.link.host.settings.closeWhenSessionsFull) {
      return this.#failure(NO_ROOM_FOR_SESSIONS);
    }
    const wasToBeKept = full !== undefined && full.bound !== "x-max-length" &&
      full.queue.stores(notes.persistent);
    return wasToBeKept ? refusal : undefined;
  }

  /** A publish that was refused on its way to MQTT is already in the list of refusals. */
  #trace({ outcome, message }: Publication, refusal: AmqpRefusal): void {
    const { link } = this.channel;
    if (outcome === "stored" || outcome instanceof StorageFailure) {
      link.host.refusals.add(link, refusal, "basic.publish", message);
    } else link.host.refusals.skipNext(refusal);
  }

  #carryOut(publication: Publication): void {
    if (publication.outcome !== "stored") return publication.withdraw();
    publication.enqueue();
    const { number, link } = this.channel;
    // A stored message may push an older one out of its queue.
    link.mayHaveSettled ||= publication.bytes > 0;
    if (!publication.isReturned || publication.denied || !link.open) return;
    link.host.counters.returned++;
    link.outbound.frames.return(number, Reply.NoRoute, "NO_ROUTE", publication.message);
    link.outbound.schedule();
  }

  #failure(outcome: Exclude<PublishOutcome, "stored">): AmqpRefusal {
    if (outcome instanceof StorageFailure) {
      if (outcome !== LEASE_ENDED) this.channel.link.host.alarm.raise(outcome);
      return storageRefusal(outcome);
    }
    if (outcome === OUT_OF_MEMORY) return NO_AMQP_MEMORY;
    const denied = outcome.code === Reason.NotAuthorized;
    return refuse(denied ? Reply.AccessRefused : Reply.PreconditionFailed, outcome.reason);
  }

  /** If any one message of the transaction is refused, the whole transaction fails. */
  async commit(transaction: Transaction): Promise<AmqpRefusal | undefined> {
    const { memoryPace, host } = this.channel.link;
    const cleanup = transaction.cleanupBeforeCommit(host.provider);
    if (cleanup !== undefined) await cleanup;
    // A channel that has ended during the wait has lost its transaction, and must not confirm it.
    const lost = cleanup !== undefined && !this.channel.canDeliver;
    const reservation = lost ? undefined : transaction.reserveForCommit(memoryPace, host.provider);
    if (reservation === undefined) {
      transaction.end(false);
      return NO_AMQP_MEMORY;
    }
    try {
      return await this.#commit(transaction);
    } finally {
      reservation.release();
    }
  }

  async #commit(transaction: Transaction): Promise<AmqpRefusal | undefined> {
    const { publishing } = this.channel.link;
    const { publishes } = transaction;
    for (const { accepted } of publishes) {
      const denied = publishing.deniedSince(accepted);
      if (denied === undefined) continue;
      transaction.end(false);
      return denied;
    }
    const lapsed = transaction.pinJobs();
    if (lapsed !== undefined) {
      transaction.end(false);
      return lapsed;
    }
    const publications = publishes.map(({ accepted, mandatory }) =>
      publishing.place(accepted, mandatory, this.channel.link.orderKey)
    );
    let refusal = publications.map(routingRefusal).find((each) => each !== undefined);
    if (publications.length > 0 && publications.every((each) => this.#lacksLease(each))) {
      refusal ??= this.#failure(LEASE_ENDED);
    }
    if (refusal === undefined) {
      this.#committing = true;
      const failure = await publishing.commit(publications, transaction.drops());
      this.#committing = false;
      refusal = failure && this.#failure(failure);
    }
    for (const publication of publications) this.#carryOut(publication);
    transaction.end(refusal === undefined, storesRows(publications));
    this.channel.settledSome();
    return refusal;
  }

  /** Rolls back the open transaction, unless its commit is already running. */
  end(): void {
    if (!this.#committing) this.transaction?.end(false);
  }
}

const LEASE_ENDED = new StorageFailure("failed", "the lease on the storage of AMQP has run out");

const NO_ROOM_FOR_SESSIONS = new StorageFailure(
  "full",
  "the session store is full, so a durable MQTT session or group has lost the message",
);

/**
 * Returns the failure of storage by which a message for MQTT was lost. A transient message goes on
 * to subscribers and alerts while storage is away, so its publisher is not stopped then. At
 * `max_bytes` it is stopped, whether or not subscribers got the message.
 */
function lossInCrossing(
  { failure, passedOn }: Refusal,
  { crossesAsPersistent, message }: Publication,
): StorageFailure | undefined {
  if (failure === undefined || isAtBound(failure)) return failure;
  if (passedOn) return undefined;
  const isTransient = !crossesAsPersistent && message.exchange === CROSSING_EXCHANGE;
  return isTransient && failure.kind !== "full" ? undefined : failure;
}

const ONLY_SUSPENDED = refuse(
  Reply.PreconditionFailed,
  "only a suspended binding or alternate exchange routes this message: its user lacks the right",
);

const ONLY_FOR_A_TABLE = refuse(
  Reply.PreconditionFailed,
  "only a table takes this message, and it is larger than limits.max_message_size",
);

function routingRefusal(publication: Publication): AmqpRefusal | undefined {
  const { full, onlySuspended, denied, tooLargeForRow } = publication;
  if (denied !== undefined) return denied;
  if (onlySuspended) return ONLY_SUSPENDED;
  // A confirm would promise the row. A mandatory message is returned instead.
  if (tooLargeForRow && !publication.routed && !publication.mandatory) return ONLY_FOR_A_TABLE;
  if (full?.bound === "broker.limits.memory") return NO_AMQP_MEMORY;
  return full &&
    refuse(Reply.PreconditionFailed, `queue '${full.queue.name}' is full, by ${full.bound}`);
}

/** One published message, from the moment it is fully received until the broker confirms it. */
class Publish implements PublishStep {
  readonly kind = "publish";
  #started = false;
  #publication: Publication | undefined;
  #refusal: AmqpRefusal | undefined;
  #waits = false;

  constructor(private readonly content: PublishContent, private readonly publishes: Publishes) {}

  get ready(): boolean {
    return this.#started &&
      (this.#publication === undefined || this.#publication.outcome !== undefined);
  }

  waits(): void {
    this.#waits = true;
    this.publishes.channel.link.waits(1, this.content.message.content.length);
  }

  start(): void {
    const started = this.publishes.start(this.content);
    this.#started = true;
    if (isRefusal(started)) this.#refusal = started;
    else this.#publication = started;
  }

  finish(): void {
    const { content, publishes } = this;
    content.reservation?.release();
    if (this.#waits) publishes.channel.link.waits(-1, -content.message.content.length);
    if (this.#refusal !== undefined) publishes.channel.fail(this.#refusal, "basic.publish");
    if (this.#publication !== undefined) {
      publishes.finish(this.#publication);
    }
  }
}

type WriteConfirm = (stored: boolean, deliveryTag: number, multiple: boolean) => void;

/**
 * Sends the publisher confirms of one channel in tag order. Consecutive acknowledgements are
 * combined into one basic.ack.
 */
export class Confirms {
  #tag = 0;
  #first = 0;
  #last = 0;

  /** `wanted` is called when a confirm is buffered, so that the next socket write includes it. */
  constructor(private readonly write: WriteConfirm, private readonly wanted: () => void) {}

  next(): number {
    return ++this.#tag;
  }

  acknowledge(tag: number): void {
    if (this.#first === 0) {
      this.#first = tag;
      this.wanted();
    }
    this.#last = tag;
  }

  refuse(tag: number): void {
    this.flush();
    this.write(false, tag, false);
  }

  flush(): void {
    if (this.#first === 0) return;
    const multiple = this.#last > this.#first;
    this.#first = 0;
    this.write(true, this.#last, multiple);
  }
}
