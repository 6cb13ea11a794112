import type { Offset } from "../../storage/record.ts";
import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows, RowOrigin } from "../session/channel_rows.ts";
import type { Delivery } from "../session/link.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";

/** A consumer group that hands a record over. It counts the record as done in `stored`, and no earlier. */
export interface HandingOrigin extends RowOrigin {
  /** The session ended before the PUBLISH left, so the record is the group's again. */
  notSent?(entry: WindowEntry): void;
}

/**
 * QoS 2 deliveries from one channel that a durable session finishes without a reader of its own: records
 * of a consumer group, and exchanges that a restart found open.
 */
export class HandedRecords implements WindowSource {
  readonly neverSkips = true;
  readonly #rows: ChannelRows;
  readonly #unsent = new WeakMap<WindowEntry, HandingOrigin>();

  constructor(
    private readonly session: Session,
    private readonly channel: { readonly name: string },
  ) {
    this.#rows = logReaders.of(session)!.window.channelRows;
  }

  /**
   * Stores the row and then sends the record. Call it only if `Outbox.fits` allows.
   * @return undefined if the record is larger than the client takes
   */
  send(
    origin: HandingOrigin,
    offset: Offset,
    delivery: Delivery,
    bytes: number,
  ): WindowEntry | undefined {
    const entry = this.#rows.send(this, origin, offset, delivery, bytes);
    if (entry !== undefined) this.#unsent.set(entry, origin);
    return entry;
  }

  received(entry: WindowEntry, proceed: () => void): void {
    this.#rows.received(entry, proceed);
  }

  acknowledged(entry: WindowEntry): void {
    this.#rows.remove(entry);
  }

  /** A record that the client may no longer read is not sent again. PUBREL ends its exchange. */
  resend(entry: WindowEntry): boolean {
    const { topic } = entry.delivery.message;
    if (entry.state === "sent" && !this.session.mayRead(topic, this.channel.name)) {
      entry.state = "released";
    }
    return true;
  }

  sessionEnded(entry: WindowEntry): void {
    if (entry.state === "storing") this.#unsent.get(entry)?.notSent?.(entry);
  }
}
