import { existsSync } from "node:fs";
import type { Configuration } from "../config/configuration.ts";
import type { Provider } from "../storage/contract.ts";
import { channelFile } from "../storage/snapshot/files/file_names.ts";

/** Returns true if an earlier run has left this internal store. To open a store would create it. */
export function hasEarlierStore(
  provider: Provider,
  storage: Configuration["storage"],
  store: string,
): boolean {
  const settings = storage.providers.get(provider.name);
  const folder = settings?.type === "memory" ? settings.snapshotDir : undefined;
  return folder === undefined
    ? provider.unopened?.includes(store) === true
    : existsSync(`${folder}/${channelFile(store)}`);
}
