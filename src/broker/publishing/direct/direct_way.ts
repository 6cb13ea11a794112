/**
 * With `broker.session.store_after`, a message whose only write would be the copy for durable sessions
 * is sent to them first. It is stored only if they do not all acknowledge it in time. Either way, its
 * publisher is answered when no crash can lose it.
 *
 * This file decides which messages take that direct way. `waiting.ts` keeps and stores them.
 */
import type { Provider } from "../../../storage/contract.ts";
import { ownedMessage, recordSize } from "../../../storage/record.ts";
import type { LogReader } from "../../broadcast/log_reader.ts";
import type { Context } from "../../context.ts";
import { LARGE_MESSAGE_BYTES } from "../../memory_use.ts";
import { AckDelay } from "../../session/ack_delay.ts";
import { Outgoing } from "../../session/outgoing.ts";
import { admit } from "../../session/sending.ts";
import type { Accepted, Pipeline, PublishCallback } from "../pipeline.ts";
import { DirectDelivery } from "./delivery.ts";
import type { PublisherPace } from "./pace.ts";
import { DirectPublication } from "./publication.ts";
import { WaitingPublications } from "./waiting.ts";

/** A connection waits for the write of a larger message, which would store it at once anyway. */
const MOST_WAITING_BYTES = LARGE_MESSAGE_BYTES;
/** The estimated memory of a waiting publication, and of each of its deliveries. */
const PUBLICATION_BYTES = 400;
const DELIVERY_BYTES = 64;

export class DirectWay {
  readonly waiting: WaitingPublications;
  /** Undefined while every message goes the stored way. */
  #waitMs: number | undefined;
  #stopped = false;

  constructor(
    private readonly context: Context,
    private readonly publisher: Pipeline,
    private readonly home: Provider,
  ) {
    this.waiting = new WaitingPublications(context, publisher, home);
    publisher.destinations.broadcastLog.beforeWrite = () => this.waiting.storeAll();
  }

  get isOn(): boolean {
    return this.#waitMs !== undefined;
  }

  /** A memory provider writes nothing, so waiting would save nothing there. */
  configure(storeAfterMs: number | undefined): void {
    const waitMs = this.#stopped || this.home.kind === "memory" ? undefined : storeAfterMs;
    if (waitMs === this.#waitMs) return;
    this.#waitMs = waitMs;
    void this.waiting.flush();
  }

  /** Resolves when what waited is stored and answered. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.configure(undefined);
    await this.waiting.flush();
  }

  /** Delivers the message and returns true, or returns false if it must go the stored way. */
  take(accepted: Accepted, callback: PublishCallback, token: number): boolean {
    if (!this.isOn || callback.pace === undefined || !isOnlyForSessions(accepted)) return false;
    const { broadcast } = this.publisher.destinations;
    const { recipients, live } = broadcast.audience(accepted.message, accepted.subscribers);
    if (recipients.length === 0) return false;
    const mayGo = this.#overtakesNothing(accepted.message.clientId) &&
      this.#mayWait(callback.pace, recipients);
    const publication = mayGo ? this.#send(accepted, recipients, callback, token) : undefined;
    if (publication === undefined) {
      this.context.counters.storeAfter.add("stored");
      return false;
    }
    callback.payloadCopied?.(token, publication.message.payload);
    this.waiting.add(publication, this.#waitMs!);
    broadcast.deliver(publication.message, live);
    for (const group of accepted.groups) group.offer(publication.message, false);
    return true;
  }

  /**
   * A position says that all older messages were sent. So no message may be on its way into the log,
   * where it would get a lower offset than this one, and yet be sent later.
   */
  #overtakesNothing(clientId: string): boolean {
    const { broadcast, broadcastLog } = this.publisher.destinations;
    return broadcastLog.isSettled && broadcast.order.isIdle(clientId);
  }

  #mayWait(pace: PublisherPace, recipients: readonly LogReader[]): boolean {
    const now = this.context.clock.monotonic();
    let areQuick = true;
    let longestMs = 0;
    for (const reader of recipients) {
      if (reader.session.link === undefined) return false;
      const delay = this.#ackDelayOf(reader);
      if (delay.isSlow(now)) areQuick = false;
      longestMs = Math.max(longestMs, delay.ms);
    }
    if (!areQuick) return false;
    if (pace.mayWait(now)) return true;
    pace.wouldHaveWaited(now, longestMs);
    return false;
  }

  #ackDelayOf({ session: { outbox } }: LogReader): AckDelay {
    const deadlineMs = this.#waitMs!;
    if (outbox.ackDelay?.deadlineMs === deadlineMs) return outbox.ackDelay;
    return outbox.ackDelay = new AckDelay(this.context.clock, deadlineMs);
  }

  /** Sends the message to all recipients, or to none if one of them cannot take it now. */
  #send(
    accepted: Accepted,
    recipients: readonly LogReader[],
    callback: PublishCallback,
    token: number,
  ): DirectPublication | undefined {
    const size = recordSize(accepted.message);
    const bytes = size + PUBLICATION_BYTES + DELIVERY_BYTES * recipients.length;
    if (this.waiting.bytes + bytes > MOST_WAITING_BYTES) return undefined;
    const now = this.context.clock.monotonic();
    const message = ownedMessage(accepted.message);
    const outgoing = new Outgoing(message, this.publisher.destinations.broadcastLog.end, size);
    outgoing.atOnce = true;
    const publication = new DirectPublication(this.waiting, message, callback, token, now, bytes);
    for (const reader of recipients) {
      const grant = reader.session.grant(message);
      if (grant === undefined) return undefined;
      const verdict = admit(reader, reader.session, outgoing, grant);
      // The rest of the burst would fill the window again, and pay for a late write each time.
      if (verdict === "full") callback.pace!.goStored(now);
      if (verdict !== "send" || !reader.isUpToDate) return undefined;
      publication.deliveries.push(new DirectDelivery(publication, reader, grant));
    }
    for (const delivery of publication.deliveries) delivery.send(outgoing);
    return publication;
  }
}

/** True if nothing but durable sessions would keep the message. */
function isOnlyForSessions({ message, channel, copies, groups }: Accepted): boolean {
  return message.qos === 1 && !message.retain && channel === undefined && copies.length === 0 &&
    !groups.some((group) => group.keeps(message));
}
