import type { AppendStore, Provider } from "../contract.ts";
import type { MessageRecordRow } from "./rows.ts";
import { type OffsetRanges, subtract, unite } from "../logs/offset_ranges.ts";
import type { Offset } from "../record.ts";
import { IMPORTED_LINES, IMPORTED_OFFSETS } from "./broker_kinds.ts";
import { parseNote } from "./kind.ts";
import { NoteStore } from "./store.ts";

/**
 * A memory provider saves an import's notes before its channel, so a kill can leave notes without
 * their records. Call it before other records take those offsets.
 * @throws StorageFailure
 */
export async function removeUnsavedNotes(provider: Provider, channel: string, next: Offset) {
  const notes = await NoteStore.open(provider, IMPORTED_LINES);
  const unsaved = [];
  for await (const { offset, message } of notes.records(`${encodeURIComponent(channel)}/+`)) {
    const end = parseNote(IMPORTED_LINES, message)?.end ?? 0;
    if (end > next) unsaved.push({ topic: message.topic, offset });
  }
  await notes.remove(unsaved);
}

/**
 * Forgets the offsets beyond the log's end, which a kill or a salvage can leave and other records take.
 * @throws StorageFailure
 */
export async function importedOffsets(provider: Provider, log: AppendStore): Promise<OffsetRanges> {
  const notes = await NoteStore.open(provider, IMPORTED_OFFSETS);
  const topic = encodeURIComponent(log.channel);
  const noted = await notes.read(topic) ?? [];
  if (noted.every(([, end]) => end <= log.next())) return noted;
  const ranges = subtract(noted, [[log.next(), Infinity]]);
  await notes.write(topic, ranges);
  return ranges;
}

/**
 * Returns the row that notes the log's next `count` records as imported, for their transaction.
 * @throws StorageFailure
 */
export async function importedOffsetsRow(
  provider: Provider,
  log: AppendStore,
  count: number,
): Promise<MessageRecordRow> {
  // A session may still stand in a range that retention has deleted, so none is forgotten.
  const earlier = await importedOffsets(provider, log);
  const ranges = unite(earlier, [[log.next(), log.next() + count]]);
  return new NoteStore(provider, IMPORTED_OFFSETS).row(encodeURIComponent(log.channel), ranges);
}
