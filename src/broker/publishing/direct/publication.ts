import { isAtBound, type Provider, type StorageFailure } from "../../../storage/contract.ts";
import { type Message, recordSize } from "../../../storage/record.ts";
import type { BroadcastLog } from "../../broadcast/log.ts";
import type { LogRow } from "../one_row.ts";
import type { PublishCallback } from "../pipeline.ts";
import type { DeliveryWaiter, DirectDelivery } from "./delivery.ts";

/** The list in which a publication waits. */
export interface WaitingList {
  delivered(publication: DirectPublication): void;
  storeAll(): void;
}

/**
 * A message that was sent to its durable sessions before any write, and whose publisher waits.
 *
 * ```
 * waiting --- all sessions have acknowledged ---> delivered, and answered
 *    +------- the list is stored ---------------> late, and answered after the write
 * ```
 *
 * An acknowledgement in the state `late` only ends its own delivery.
 */
export class DirectPublication implements DeliveryWaiter {
  readonly deliveries: DirectDelivery[] = [];
  #state: "waiting" | "delivered" | "late" = "waiting";
  #open = 0;

  constructor(
    private readonly list: WaitingList,
    readonly message: Message,
    readonly callback: PublishCallback,
    readonly token: number,
    readonly sentAt: number,
    /** Its estimated memory. */
    readonly bytes: number,
  ) {}

  /** Call it once all deliveries have been sent. */
  beginWaiting(): void {
    for (const { isOpen } of this.deliveries) if (isOpen) this.#open++;
    this.#endIfDelivered();
  }

  deliveryEnded(): void {
    this.#open--;
    this.#endIfDelivered();
  }

  #endIfDelivered(): void {
    if (this.#open > 0 || this.#state !== "waiting") return;
    this.#state = "delivered";
    this.list.delivered(this);
  }

  subscriberLeft(): void {
    if (this.#state === "waiting") this.list.storeAll();
  }

  /** Appends the message to the log, and resolves to the failure that refuses the publish, if any. */
  storeLate(log: BroadcastLog, home: Provider): Promise<StorageFailure | undefined> {
    this.#state = "late";
    const { message, deliveries } = this;
    const row: LogRow = { kind: "append", store: log.store, message, offset: 0 };
    const bytes = recordSize(message);
    return new Promise((resolve) => {
      const settled = (failure: StorageFailure | undefined) => {
        log.endWrite();
        if (row.offset > 0) log.recorded(row.offset, message, deliveries, bytes);
        // A message that all sessions have acknowledged meanwhile needs no room.
        const isDelivered = isAtBound(failure) && !deliveries.some(({ isOpen }) => isOpen);
        resolve(isDelivered ? undefined : failure);
      };
      log.beginWrite();
      home.submit({ rows: [row], bytes, reach: deliveries.length, settled });
    });
  }
}
