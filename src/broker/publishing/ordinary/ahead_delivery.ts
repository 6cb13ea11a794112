import type { Offset } from "../../../storage/record.ts";
import type { LogReader } from "../../broadcast/log_reader.ts";
import type { Owed } from "../../broadcast/owed.ts";
import type { LogRows } from "../../session/log_rows.ts";
import type { Outgoing } from "../../session/outgoing.ts";
import { admit } from "../../session/sending.ts";
import type { Session } from "../../session/session.ts";
import { packetIdOf } from "../../session/window.ts";
import { UnloggedDelivery } from "./unlogged_delivery.ts";

/**
 * A delivery whose message is being written to the broadcast log. It takes the packet identifier of the
 * expected offset, so that a resend after a crash has the same one without a row.
 */
export class AheadDelivery extends UnloggedDelivery {
  /**
   * Set while a row is reserved. A crash would repeat even an acknowledged message until a position
   * says otherwise, so it counts towards the Receive Maximum for as long.
   */
  #reservedIn: LogRows | undefined;
  #isUnstored = false;

  /** Sends the message, or returns undefined if the session cannot take it now. */
  static begin(reader: LogReader, outgoing: Outgoing): AheadDelivery | undefined {
    const { session } = reader;
    if (reader.coming > 0 || !reader.isUpToDate) return undefined;
    const grant = session.grant(outgoing.message);
    if (grant === undefined || !session.rows!.log.isFree(outgoing.offset)) return undefined;
    if (admit(reader, session, outgoing, grant) !== "send") return undefined;
    const delivery = new AheadDelivery(reader, grant);
    delivery.send(outgoing);
    if (delivery.isOpen) delivery.#reservedIn = delivery.rows.log;
    return delivery;
  }

  protected packetIdFor(_session: Session, expected: Offset): number {
    return packetIdOf(expected);
  }

  protected ended(): void {
    if (this.#isUnstored) this.#reservedIn!.freeReservedRow();
  }

  override owe(owed: Owed): void {
    if (!this.isOpen) this.#reservedIn?.adoptAcknowledged();
    super.owe(owed);
  }

  /** The session's window alone keeps the message, which has not got into the log. */
  unstored(): void {
    this.#isUnstored = true;
    if (!this.isOpen) this.#reservedIn?.freeReservedRow();
  }
}
