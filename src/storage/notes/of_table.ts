/** Finds the notes that speak of one table's rows. */
import type { Provider } from "../contract.ts";
import { RETENTION_MARKS, UNDATED_DELETION } from "./broker_kinds.ts";
import type { NoteKind } from "./kind.ts";
import { NoteStore } from "./store.ts";
import {
  BIRTHS_RECALLED,
  OLDEST_IMPORTED,
  OMITTED_RETAINED,
  ROLLUP_DISORDER,
  ROLLUP_PLACED,
  SAVED_TABLE,
  TABLE_WILL,
  TAKES_RETAINED,
  UNDATED_SPANS,
} from "./table_kinds.ts";

/**
 * Call it for a dropped table, which this run has not opened. A later table of this name uses the
 * ids again, and these notes would pass its rows off as imported, expired or Wills.
 * @throws StorageFailure
 */
export async function forgetTableNotes(
  provider: Provider,
  table: string,
  rollups: readonly string[],
): Promise<void> {
  const forget = async (kind: NoteKind<unknown>, filter: string) => {
    // To open an absent store would create it, which fails in a full database.
    if (!provider.unopened?.includes(kind.store)) return;
    const notes = await NoteStore.open(provider, kind);
    const records = await Array.fromAsync(notes.records(filter));
    await notes.remove(records.map(({ offset, message: { topic } }) => ({ offset, topic })));
  };
  // This filter also takes the other notes of imports.
  for (const kind of [OLDEST_IMPORTED, TABLE_WILL, UNDATED_SPANS]) {
    await forget(kind, `${table.toLowerCase()}/#`);
  }
  await forget(UNDATED_DELETION, table);
  await forget(BIRTHS_RECALLED, `recalled/${table}`);
  await forget(SAVED_TABLE, `table/${table}`);
  await forget(TAKES_RETAINED, `retained/${table}`);
  await forget(OMITTED_RETAINED, `omitted/${table}/+`);
  for (const name of [table, ...rollups]) await forget(RETENTION_MARKS, `table/${name}`);
  for (const name of rollups) {
    await forget(ROLLUP_PLACED, name);
    await forget(ROLLUP_DISORDER, `${name}/+/+`);
  }
}
