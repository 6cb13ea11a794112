import { logReaders } from "../broadcast/log_reader.ts";
import type { ChannelRows } from "../session/channel_rows.ts";
import type { Session } from "../session/session.ts";
import type { WindowEntry, WindowSource } from "../session/window.ts";

/**
 * The window source for restored QoS 2 exchanges that a durable session must finish although no
 * channel reader owns them. If an exchange belongs to a consumer group that still exists, its
 * `GroupHandovers` takes it over.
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

  /**
   * Keeps the entry when the session is resumed. If the client may no longer read the record, the
   * exchange is ended with PUBREL and the PUBLISH is not resent.
   */
  resend(entry: WindowEntry): boolean {
    const { topic } = entry.delivery.message;
    if (entry.state === "sent" && !this.session.mayRead(topic, this.channel.name)) {
      entry.state = "released";
    }
    return true;
  }
}
