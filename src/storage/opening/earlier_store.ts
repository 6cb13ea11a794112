import { existsSync, readdirSync } from "node:fs";
import type { Configuration } from "../../config/configuration.ts";
import type { Provider } from "../contract.ts";
import { channelOfFile } from "../snapshot/files/file_names.ts";

/** Returns true if an earlier run has left this internal store. To open a store would create it. */
export function hasEarlierStore(
  provider: Provider,
  storage: Configuration["storage"],
  store: string,
): boolean {
  return earlierStores(provider, storage).includes(store);
}

/** Returns the names of stores that earlier runs have left. All unopened ones with data are among them. */
export function earlierStores(
  provider: Provider,
  storage: Configuration["storage"],
): readonly string[] {
  const settings = storage.providers.get(provider.name);
  const folder = settings?.type === "memory" ? settings.snapshotDir : undefined;
  if (folder === undefined) return provider.unopened ?? [];
  return existsSync(folder) ? readdirSync(folder).flatMap((file) => channelOfFile(file) ?? []) : [];
}
