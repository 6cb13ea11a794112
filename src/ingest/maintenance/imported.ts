/** What `--import` notes about the tables that it fills. */
import type { LatestStore, Provider } from "../../storage/contract.ts";
import { noted } from "../../storage/notes.ts";

/** Has the oldest imported time under `table`, and the progress in a file under `table/hash`. */
const IMPORTS = "$saguin/imports";

export async function importNotes(provider: Provider): Promise<LatestStore> {
  await provider.addStores([{ channel: IMPORTS, kind: "latest" }]);
  return provider.latest(IMPORTS);
}

/** Returns Infinity if nothing was imported into the table. */
export async function oldestImported(provider: Provider, table: string): Promise<number> {
  const note = await (await importNotes(provider)).get(table.toLowerCase());
  return note === undefined ? Infinity : Number(noted(note.message));
}
