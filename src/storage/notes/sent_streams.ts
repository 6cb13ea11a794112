import type { Provider } from "../contract.ts";
import { SENT_STREAM } from "./bridge_kinds.ts";
import { NoteStore } from "./store.ts";

/** A stream that has met no peer. */
export const EMPTY_STREAM = { peer: "", sent: [], top: 0, versions: [], highest: 0 } as const;

/**
 * Call it when an operator deletes the position of a bridge's rule. If the rule comes back it is
 * then a new one, and does not take its position for lost.
 * @throws StorageFailure
 */
export async function forgetStream(
  provider: Provider,
  reader: string,
  channel: string,
): Promise<void> {
  const notes = await NoteStore.open(provider, SENT_STREAM);
  const topic = [reader, channel, "sent"].map(encodeURIComponent).join("/");
  if (await notes.read(topic) === undefined) return;
  const id = crypto.randomUUID().slice(-16);
  await notes.rewrite(topic, { id, ...EMPTY_STREAM, deleted: 0 });
}
