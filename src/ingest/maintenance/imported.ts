/** What `--import` notes about the tables that it fills. */
import type { Provider } from "../../storage/contract.ts";
import type { NoteKind } from "../../storage/notes/kind.ts";
import { NoteStore, type WrittenNote } from "../../storage/notes/store.ts";
import { IMPORT_PASSES, OLDEST_IMPORTED } from "../../storage/notes/table_kinds.ts";

/** Reads and writes nothing. No import can run while the broker has the storage open. */
export function hadImportsAtStart({ unopened = [] }: Provider): boolean {
  return unopened.includes(OLDEST_IMPORTED.store);
}

/** Returns Infinity if nothing was imported into the table. */
export async function oldestImported(provider: Provider, table: string): Promise<number> {
  const notes = await NoteStore.open(provider, OLDEST_IMPORTED);
  const oldest = await notes.read(table.toLowerCase());
  return oldest === undefined ? Infinity : Number(oldest);
}

/**
 * Says that the lines up to `line` are stored, if the templates give them a topic of the filters. A
 * pass with another `--topic` or other routes therefore adds just the lines that were left out.
 */
export interface ImportPass {
  readonly templates: readonly string[];
  readonly filters: readonly string[];
  readonly line: number;
  /** Absent in the passes of older brokers, which also left out lines with too few cells. */
  readonly read?: { flags: string; checksum: number; lines: number };
  /** The ids of the stored rows. Without rows, `last` is below `first`. */
  readonly ids?: readonly [first: number, last: number];
}

export function passesIn(provider: Provider, table: string) {
  return listsIn<ImportPass>(provider, IMPORT_PASSES, `${table.toLowerCase()}/+`);
}

/** Names the note with the id from which no imported row has expired unnoted. It may be absent. */
export function notedFromKey(table: string): string {
  return `${table.toLowerCase()}/expiring/from`;
}

/** Yields the notes that match a filter. Each is a list. */
export async function* listsIn<T>(
  provider: Provider,
  kind: NoteKind<T[]>,
  filter: string,
): AsyncIterable<{ topic: string; items: T[]; keep(items: T[]): Promise<void> }> {
  const notes = await NoteStore.open(provider, kind);
  for await (const found of notes.sound(filter, 1)) {
    const { topic, note: items } = found;
    const keep = async (some: T[]) => {
      if (some.length === 0) await notes.remove([found]);
      else if (some.length < items.length) await notes.write(topic, some as WrittenNote<T[]>);
    };
    yield { topic, items, keep };
  }
}
