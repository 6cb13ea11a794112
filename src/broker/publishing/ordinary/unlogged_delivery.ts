import type { Offset } from "../../../storage/record.ts";
import type { Recipient } from "../../broadcast/log.ts";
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

/**
 * A message on its way to one durable session, before it is in the broadcast log. If it gets there, the
 * session's rows take the delivery over with its packet identifier, and nothing is sent again.
 */
export abstract class UnloggedDelivery implements Tracker, Recipient {
  /** Set while the message is in flight. */
  protected entry: WindowEntry | undefined;

  constructor(protected readonly reader: LogReader, private readonly grant: SubscriptionGrant) {}

  /** The message has no offset yet, so `offset` is the one that it would get. */
  protected abstract packetIdFor(session: Session, offset: Offset): number;
  /** Called at the acknowledgement, or when the session ends without one. */
  protected abstract ended(): void;

  get isOpen(): boolean {
    return this.entry !== undefined;
  }

  get rows(): RowWriter {
    return this.reader.session.rows!;
  }

  /** A message that is too large for the client is dropped, as on the stored way. */
  send(outgoing: Outgoing): void {
    const { reader } = this;
    const sent = send(reader, reader.session, outgoing, this.grant, this);
    if (typeof sent !== "object") return;
    this.entry = sent;
    this.rows.log.reserveRow();
  }

  put(session: Session, { offset, bytes }: Outgoing, delivery: Delivery) {
    const packetId = this.packetIdFor(session, offset);
    const entry = newEntry(this, 0, delivery, bytes + LOG_ENTRY_BYTES, packetId);
    return session.outbox.send(entry) ? entry : undefined;
  }

  acknowledged(): void {
    this.entry = undefined;
    this.ended();
  }

  sessionEnded(): void {
    this.acknowledged();
  }

  resend(entry: WindowEntry): boolean {
    return this.rows.log.resend(entry);
  }

  owe(owed: Owed): void {
    if (this.entry === undefined) this.reader.pass(owed);
    else this.rows.log.adopt(this.entry, owed.offset);
  }
}
