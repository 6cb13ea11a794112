/** Finds out after a start whether the broker runs without what the page has saved. */
import { isDeepStrictEqual } from "node:util";
import { readEdits } from "../../config/edits/join.ts";
import { editsFileOf } from "../../config/edits/saved.ts";
import type { ConfigurationPair } from "../../config/in_force.ts";
import { withFiles } from "../../platform/file_timeouts.ts";
import { errorText, type Log } from "../../platform/log/log.ts";

/** @param reload is called if the file has changed while the broker stood by */
export async function checkEditsFile(
  { configuration, settings }: ConfigurationPair,
  reload: () => void,
  log: Log,
): Promise<void> {
  const file = editsFileOf(settings);
  if (file === undefined) return;
  const loaded = settings.sources.get(file) ?? new Uint8Array();
  if (configuration.standby) {
    const isSame = withFiles((read) => isDeepStrictEqual(readEdits(file, read), loaded));
    // The reload says why a file cannot be read.
    if (!await isSame.catch(() => false)) return reload();
  }
  const storage = configuration.ingest?.storage ?? configuration.storageForTables;
  // A save never leaves the file empty.
  if (loaded.length > 0 || storage === undefined) return;
  try {
    const { lossesIn } = await import("../dry_run/stored.ts");
    const losses = await lossesIn(configuration.storage.providers.get(storage)!, configuration);
    const tables = losses.filter(({ hasNoRoute }) => hasNoRoute).map(({ table }) => table).join();
    if (tables === "") return;
    log.warn("the page's file is missing or empty, and stored tables have no route", {
      file,
      tables,
    });
  } catch (error) {
    log.debug("the stored tables were not compared with the file", { error: errorText(error) });
  }
}
