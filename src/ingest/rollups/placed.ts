import type { Provider } from "../../storage/contract.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { ROLLUP_PLACED } from "../../storage/notes/table_kinds.ts";

/**
 * Runs `place` unless it has succeeded for this rollup at an earlier start. It may read the whole
 * table, and the rollup's updates and the table's retention wait for it.
 */
export async function placeOnce(
  provider: Provider,
  rollup: string,
  place: () => Promise<void>,
): Promise<void> {
  const notes = await NoteStore.open(provider, ROLLUP_PLACED);
  if (await notes.read(rollup)) return;
  await place();
  await notes.write(rollup, true);
}
