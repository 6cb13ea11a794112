import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows } from "../session/channel_rows.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";

/**
 * QoS 2 exchanges that a restart found open, and that a durable session finishes without a reader. Those
 * of a consumer group that still exists pass on to its `GroupHandovers`.
 */
export class HandedRecords implements WindowSource {
  readonly neverSkips = true;
  readonly #rows: ChannelRows;

  constructor(
    private readonly session: Session,
    private readonly channel: { readonly name: string },
  ) {
    this.#rows = logReaders.of(session)!.window.channelRows;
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
}
