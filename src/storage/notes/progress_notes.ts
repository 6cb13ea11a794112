/**
 * Moves the notes `progress/#` into their positions, which is a step of the upgrade. Migrations have carried
 * them from PostgreSQL to the other providers, so it works through the contract of all three.
 */
import type { Configuration } from "../../config/configuration.ts";
import type { AppendStore, Provider, StoreSpec } from "../contract.ts";
import { hasEarlierStore } from "../opening/earlier_store.ts";
import type { FilterProgress } from "../sessions/filter_progress.ts";
import { withProgressUpTo } from "../sessions/progress_bounds.ts";
import { REFUSED_PROGRESS, userTopicOf } from "./broker_kinds.ts";
import { NoteStore } from "./store.ts";

/**
 * Call it before any position is read. The notes go last, so the next start finishes after a kill.
 * @param opened the stores that the provider was opened with
 * @throws StorageFailure
 */
export async function foldProgressNotes(
  provider: Provider,
  storage: Configuration["storage"],
  opened: readonly StoreSpec[],
): Promise<void> {
  if (!hasEarlierStore(provider, storage, REFUSED_PROGRESS.store)) return;
  const notes = await NoteStore.open(provider, REFUSED_PROGRESS);
  const records = await Array.fromAsync(notes.records("progress/#"));
  if (records.length === 0) return;
  // Even a garbled note says that records may have been sent out of order.
  const byTopic = new Map(
    records.map(({ message }) => [message.topic, notes.parse(message) ?? {}]),
  );
  for (const { channel } of opened.filter(({ kind }) => kind === "append")) {
    await foldInto(provider.append(channel), byTopic);
  }
  for (const channel of await provider.unconfigured()) {
    const prefixes = channel.stores.map((store) => prefixOf(store.channel));
    if (!byTopic.keys().some((topic) => prefixes.some((it) => topic.startsWith(it)))) continue;
    await provider.changeChannel(channel, async (stores) => {
      for (const store of stores) if (store.kind === "append") await foldInto(store, byTopic);
      return true;
    });
  }
  await notes.remove(records.map(({ offset, message: { topic } }) => ({ topic, offset })));
}

function prefixOf(channel: string): string {
  return `progress/${encodeURIComponent(channel)}/`;
}

async function foldInto(
  store: AppendStore,
  byTopic: ReadonlyMap<string, FilterProgress>,
): Promise<void> {
  for (const [reader] of [...store.readers()]) {
    const filterProgress = byTopic.get(prefixOf(store.channel) + userTopicOf(reader));
    const position = filterProgress && await store.position(reader);
    if (position === undefined || position.filterProgress !== undefined) continue;
    const whole = withProgressUpTo({ ...position, filterProgress }, store.next());
    await store.savePosition(whole, "answering");
  }
}
