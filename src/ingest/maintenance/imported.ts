/** What `--import` notes about the tables that it fills. */
import type { LatestStore, Provider } from "../../storage/contract.ts";
import { noted, noteRow, storeRows } from "../../storage/notes.ts";

/** Has the oldest imported time under `table`, and the progress in a file under `table/hash`. */
const IMPORTS = "$saguin/imports";

/** Reads and writes nothing. No import can run while the broker has the storage open. */
export function hadImportsAtStart({ unopened = [] }: Provider): boolean {
  return unopened.includes(IMPORTS);
}

export async function importNotes(provider: Provider): Promise<LatestStore> {
  await provider.addStores([{ channel: IMPORTS, kind: "latest" }]);
  return provider.latest(IMPORTS);
}

/** Returns Infinity if nothing was imported into the table. */
export async function oldestImported(provider: Provider, table: string): Promise<number> {
  const note = await (await importNotes(provider)).get(table.toLowerCase());
  return note === undefined ? Infinity : Number(noted(note.message));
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
  return listsIn<ImportPass>(provider, `${table.toLowerCase()}/+`);
}

/** Names the note with the id from which no imported row has expired unnoted. It may be absent. */
export function notedFromKey(table: string): string {
  return `${table.toLowerCase()}/expiring/from`;
}

/** Yields the notes that match a filter. Each is a list. */
export async function* listsIn<T>(
  provider: Provider,
  filter: string,
): AsyncIterable<{ topic: string; items: T[]; keep(items: T[]): Promise<void> }> {
  const notes = await importNotes(provider);
  const scan = notes.scan(filter, 0, false);
  for (let page = await scan.next(1); page.length > 0; page = await scan.next(1)) {
    const [{ message, message: { topic }, offset }] = page;
    const items = noted(message) as T[];
    const keep = async (some: T[]) => {
      if (some.length === 0) await notes.removeMany([{ topic, offset }]);
      else if (some.length < items.length) await storeRows(provider, [noteRow(notes, topic, some)]);
    };
    yield { topic, items, keep };
  }
}
