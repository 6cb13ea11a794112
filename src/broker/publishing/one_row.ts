/** The commonest publications, which write one row and need no closure. */
import {
  isUnwritable,
  type Provider,
  type PublishEntry,
  type PublishRow,
  type StorageFailure,
} from "../../storage/contract.ts";
import {
  type BorrowedMessage,
  type Offset,
  ownedMessage,
  recordSize,
} from "../../storage/record.ts";
import type { Audience } from "../broadcast/broadcast.ts";
import { type Destination, SENT_AT_ONCE } from "../destination.ts";
import { OrdinaryDelivery } from "./ordinary/delivery.ts";
import type { DeliveryMoment } from "./ordinary/going_ahead.ts";
import {
  type Accepted,
  type Backpressure,
  isUnpromised,
  type Pipeline,
  type PublishCallback,
  submitTo,
} from "./pipeline.ts";

export type ChannelRow = Extract<PublishRow, { kind: "append" | "set" | "retain" | "enqueue" }>;
export type LogRow = Extract<PublishRow, { kind: "append" }>;

/** A record that goes to its channel and nowhere else. It is acknowledged, and then delivered. */
export class ChannelRowPublication implements PublishEntry, Backpressure {
  overloaded: Provider | undefined;
  readonly fanOut = 0;
  readonly rows: readonly [ChannelRow];
  readonly bytes: number;
  readonly unpromised: boolean;
  readonly patient: boolean;

  constructor(
    private readonly publisher: Pipeline,
    private readonly channel: Destination,
    message: BorrowedMessage,
    private readonly callback: PublishCallback,
    private readonly token: number,
  ) {
    this.rows = [channelRow(channel, message)];
    this.bytes = recordSize(message);
    this.unpromised = isUnpromised(message, callback);
    this.patient = callback.patience?.mayWait(message, channel) === true;
  }

  get reach(): number {
    return deliveryCostIn(this.channel, this.rows[0].message);
  }

  submit(): this {
    this.overloaded = submitTo(this.channel.provider, this, this.callback);
    return this;
  }

  settled(failure: StorageFailure | undefined): void {
    const row = this.rows[0];
    if (failure !== undefined) {
      const { topic, clientId } = row.message;
      const passedOn = passesUnstored(this.channel, row.message, this.callback, failure);
      const home = this.channel.provider;
      this.publisher.failed(topic, clientId, this.callback, this.token, failure, home, passedOn);
      if (passedOn) passOn(this.channel, row.message);
      return;
    }
    this.callback.taken?.(row.message, row.offset);
    this.publisher.stored(this.channel, row.message, this.callback, this.token);
    reportRecord(this.channel, row.offset, row.message, this.bytes);
  }
}

/** A message on an ordinary topic that is stored for persistent sessions and nothing else. */
export class LogRowPublication implements PublishEntry, Backpressure {
  overloaded: Provider | undefined;
  readonly rows: readonly [LogRow];
  readonly bytes: number;
  readonly unpromised: boolean;
  readonly patient: boolean;
  readonly #delivery: OrdinaryDelivery;
  readonly #moment: DeliveryMoment;
  #isCommitted = false;

  constructor(
    private readonly publisher: Pipeline,
    accepted: Accepted,
    private readonly audience: Audience,
    private readonly callback: PublishCallback,
    private readonly token: number,
    private readonly home: Provider,
  ) {
    const { message } = accepted;
    const { destinations } = publisher;
    this.rows = [{ kind: "append", store: destinations.broadcastLog.store, message, offset: 0 }];
    const bytes = this.bytes = recordSize(message);
    this.#delivery = new OrdinaryDelivery(destinations, accepted, audience, callback, bytes, true);
    this.#moment = publisher.goingAhead.moment(message, callback, () => [home]);
    this.unpromised = isUnpromised(message, callback);
    this.patient = this.#moment === "submitted" &&
      callback.patience?.mayWait(message, undefined) === true;
  }

  get reach(): number {
    return this.audience.recipients.length + SENT_AT_ONCE * this.audience.live.length;
  }

  get fanOut(): number {
    return this.audience.recipients.length + this.audience.live.length;
  }

  submit(): this {
    const expected = this.publisher.destinations.broadcastLog.beginWrite();
    this.overloaded = submitTo(this.home, this, this.callback);
    if (this.#moment === "submitted") this.#delivery.goAhead(expected);
    return this;
  }

  committed(): void {
    this.#isCommitted = true;
    this.publisher.destinations.broadcastLog.endWrite();
    if (this.#moment !== "settled") this.#delivery.committed(this.rows[0].offset);
  }

  settled(failure: StorageFailure | undefined): void {
    const { publisher, callback, token, rows: [{ message, offset }] } = this;
    const { broadcastLog } = publisher.destinations;
    if (!this.#isCommitted) broadcastLog.endWrite();
    if (failure !== undefined) {
      publisher.failed(message.topic, message.clientId, callback, token, failure, this.home);
      return this.#delivery.refused(offset);
    }
    callback.taken?.(message, 0);
    publisher.stored(undefined, message, callback, token);
    this.#delivery.written(offset);
  }
}

export function channelRow(channel: Destination, message: BorrowedMessage): ChannelRow {
  switch (channel.kind) {
    case "append":
      return { kind: "append", store: channel.store, message, offset: 0 };
    case "latest":
      return { kind: "set", store: channel.store, message, offset: 0 };
    case "queue":
      return { kind: "enqueue", store: channel.store, message, offset: 0 };
  }
}

/**
 * Offset 0 means that nothing was stored, because the message asked to delete a topic's value and
 * the topic had none.
 */
export function reportRecord(
  channel: Destination,
  offset: Offset,
  message: BorrowedMessage,
  bytes: number,
): void {
  if (offset > 0) channel.recorded(offset, message, bytes);
  else if (channel.kind === "latest") channel.deletedNothing(message);
}

/**
 * Returns true if a message that could not be stored should still be sent to connected subscribers.
 * All of these must hold:
 * - The message has QoS 0, and storage takes no write at all.
 * - The channel is not a work queue.
 * - No earlier attempt has already sent the message.
 */
export function passesUnstored(
  channel: Destination,
  { qos }: BorrowedMessage,
  { retrying }: PublishCallback,
  failure: StorageFailure,
): boolean {
  return isUnwritable(failure) && qos === 0 && channel.kind !== "queue" && !retrying;
}

export function passOn(channel: Destination, message: BorrowedMessage): void {
  if (channel.kind !== "queue") channel.passOn(ownedMessage(message));
}

export function deliveryCostIn(channel: Destination, { topic }: BorrowedMessage): number {
  return channel.kind === "queue" ? 0 : channel.deliveryCost(topic);
}
