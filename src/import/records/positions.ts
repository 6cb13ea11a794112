import { Note } from "../../bridge/notes.ts";
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { systemClock as clock } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { VALUE_POSITION } from "../../storage/notes/bridge_kinds.ts";
import type { Offset } from "../../storage/record.ts";
import type { ImportRecipient } from "./recipients.ts";

/** The broker lowers it to the limit in force, and a session's own expiry ends its positions. */
const LONGEST_EXPIRY = 0xffff_ffff;

/**
 * Gives the position `next` to the recipients that have none and would start at the channel's end, so
 * that they do not skip the import. Call it before their first record is stored.
 * @throws StorageFailure
 */
export async function placeRecipients(
  provider: Provider,
  channel: ChannelConfiguration,
  recipients: readonly ImportRecipient[],
  next: Offset,
): Promise<void> {
  await Promise.all(recipients.map(async ({ kind, reader }) => {
    if (channel.type === "append" && (kind === "group" || channel.start === "tail")) {
      const store = provider.append(channel.name);
      if (store.hasPosition(reader)) return;
      const expiry = kind === "session" ? LONGEST_EXPIRY : 0;
      await store.savePosition(
        { reader, offset: next, expiry, lastSeen: clock.wall() },
        "answering",
      );
    } else if (channel.type === "latest" && kind === "bridge") {
      await provider.addStores([{ channel: VALUE_POSITION.store, kind: "latest" }]);
      const note = new Note(provider, VALUE_POSITION, reader, channel.name);
      if (await note.read() === undefined && !note.garbled) await note.write(next);
    }
  }));
}
