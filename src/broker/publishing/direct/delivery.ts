import type { Offset } from "../../../storage/record.ts";
import type { LogReader } from "../../broadcast/log_reader.ts";
import type { Owed } from "../../broadcast/owed.ts";
import type { SubscriptionGrant } from "../../session/filters.ts";
import type { Session } from "../../session/session.ts";
import { UnloggedDelivery } from "../ordinary/unlogged_delivery.ts";

/** What a delivery tells the publication that waits for it. */
export interface DeliveryWaiter {
  deliveryEnded(): void;
  subscriberLeft(): void;
}

/** A delivery whose message is stored only if it is not acknowledged in time. */
export class DirectDelivery extends UnloggedDelivery {
  /** True if the message was stored while in flight, so that only a row can keep its identifier. */
  needsRow = false;

  constructor(
    private readonly waiter: DeliveryWaiter,
    reader: LogReader,
    grant: SubscriptionGrant,
  ) {
    super(reader, grant);
  }

  protected packetIdFor({ outbox }: Session, logEnd: Offset): number {
    return outbox.window.nextDirectId(logEnd, this.reader.context.clock);
  }

  protected ended(): void {
    this.rows.log.freeReservedRow();
    this.waiter.deliveryEnded();
  }

  /** The session keeps the delivery for its next connection. */
  takesBack(): boolean {
    this.waiter.subscriberLeft();
    return false;
  }

  override owe(owed: Owed): void {
    this.needsRow = this.isOpen;
    super.owe(owed);
  }
}
