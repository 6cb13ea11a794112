import type { MemoryRecipient, Recipient } from "../../broadcast/log.ts";
import type { LogReader } from "../../broadcast/log_reader.ts";
import type { Owed } from "../../broadcast/owed.ts";
import type { SubscriptionGrant } from "../../session/filters.ts";
import type { Delivery } from "../../session/link.ts";
import { LOG_ENTRY_BYTES } from "../../session/log_rows.ts";
import type { Outgoing } from "../../session/outgoing.ts";
import type { RowWriter } from "../../session/row_writer.ts";
import { send, type Tracker } from "../../session/sending.ts";
import type { Session } from "../../session/session.ts";
import { newEntry, type WindowEntry } from "../../session/window.ts";

/** What a delivery tells the publication that waits for it. */
export interface DeliveryWaiter {
  deliveryEnded(): void;
  subscriberLeft(): void;
}

/**
 * A message on its way to one durable session, before it is in the broadcast log. If it gets there, the
 * session's rows take the delivery over with its packet identifier, and nothing is sent again.
 */
export class DirectDelivery implements Tracker, Recipient {
  /** Set while the message is in flight. */
  #entry: WindowEntry | undefined;
  /** True if the message was stored while in flight, so that only a row can keep its identifier. */
  needsRow = false;

  constructor(
    private readonly waiter: DeliveryWaiter,
    private readonly reader: LogReader,
    private readonly grant: SubscriptionGrant,
  ) {}

  get isOpen(): boolean {
    return this.#entry !== undefined;
  }

  get rows(): RowWriter {
    return this.reader.session.rows!;
  }

  /** A message that is too large for the client is dropped, as on the stored way. */
  send(outgoing: Outgoing): void {
    const { reader } = this;
    const sent = send(reader, reader.session, outgoing, this.grant, this);
    if (typeof sent !== "object") return;
    this.#entry = sent;
    this.rows.log.reserveRow();
  }

  /** The message has no offset yet, so `offset` is the end of the log. */
  put({ outbox }: Session, { offset, bytes }: Outgoing, delivery: Delivery) {
    const packetId = outbox.window.nextDirectId(offset, this.reader.context.clock);
    const entry = newEntry(this, 0, delivery, bytes + LOG_ENTRY_BYTES, packetId);
    return outbox.send(entry) ? entry : undefined;
  }

  acknowledged(): void {
    this.#end();
  }

  sessionEnded(): void {
    this.#end();
  }

  #end(): void {
    this.#entry = undefined;
    this.rows.log.freeReservedRow();
    this.waiter.deliveryEnded();
  }

  resend(entry: WindowEntry): boolean {
    return this.rows.log.resend(entry);
  }

  /** The session keeps the delivery for its next connection. */
  takesBack(): boolean {
    this.waiter.subscriberLeft();
    return false;
  }

  owe(owed: Owed): void {
    if (this.#entry === undefined) return this.reader.pass(owed);
    this.rows.log.adopt(this.#entry, owed.offset);
    this.needsRow = true;
  }

  /** A session that falls back on memory loses nothing, since its window has the message. */
  get fromMemory(): MemoryRecipient | undefined {
    return this.reader.fromMemory;
  }

  lost(): void {
    this.reader.lost();
  }
}
