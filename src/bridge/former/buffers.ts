/** Counts and deletes the messages in the buffer of a bridge that does not run. */
import type { AppendStore, Provider } from "../../storage/contract.ts";
import { BRIDGE_LOSSES, HELD_TOPIC, RULE_LIST } from "../../storage/notes/bridge_kinds.ts";
import { forgetChannelNotes } from "../../storage/notes/of_channel.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { StoredChannelSummary } from "../../storage/opening/unconfigured.ts";
import { Note } from "../notes.ts";
import { heldPrefix } from "../outbound/held_notes.ts";
import { readerOf } from "../outbound/rule.ts";

export interface FormerBuffer {
  readonly bridge: string;
  /** The name of its store. */
  readonly name: string;
  /** Set if its bridge has run since the start. */
  readonly open: AppendStore | undefined;
}

/**
 * A buffer also has the messages that were sent in its bridge's last second, so its size would not do.
 * @throws StorageFailure
 */
export async function unsentIn(home: Provider, buffer: FormerBuffer): Promise<number> {
  const { bridge, name, open } = buffer;
  const heldNotes = await NoteStore.open(home, HELD_TOPIC);
  let held = 0;
  for await (const { note } of heldNotes.scan(`${heldPrefix(bridge, name)}+`)) {
    held += note?.records ?? 1;
  }
  const list = await new Note(home, RULE_LIST, bridge, "rules", "list").read();
  const readers = list?.rules.map((rule) => readerOf(bridge, rule)) ?? [];
  if (open !== undefined) return held + unreadIn(open, readers);
  let unread = 0;
  // To open the store would take room in a memory provider for as long as the broker runs.
  await home.changeChannel(asChannel(buffer), ([store]) => {
    unread = unreadIn(store as AppendStore, readers);
    return Promise.resolve(false);
  });
  return held + unread;
}

/** The positions of earlier rules count only if none of the last `readers` has taken over from them. */
function unreadIn(store: AppendStore, readers: readonly string[]): number {
  const all = [...store.readers()];
  const last = all.filter(([reader]) => readers.includes(reader));
  const offsets = (last.length > 0 ? last : all).map(([, offset]) => offset);
  const position = offsets.length > 0 ? Math.min(...offsets) : 0;
  return Math.max(0, store.next() - Math.max(store.floor(), position));
}

/**
 * A later buffer of this name uses the offsets again, so the notes that have some go first.
 * @throws StorageFailure
 */
export async function dropBuffer(home: Provider, buffer: FormerBuffer): Promise<void> {
  const losses = await NoteStore.open(home, BRIDGE_LOSSES);
  const recent = await losses.find(`${encodeURIComponent(buffer.bridge)}/losses/recent`);
  if (recent !== undefined) await losses.remove([recent]);
  await forgetChannelNotes(home, buffer.name);
  await home.dropChannel(asChannel(buffer));
}

function asChannel({ name }: FormerBuffer): StoredChannelSummary {
  return { name, stores: [{ channel: name, kind: "append", entries: 0 }] };
}
