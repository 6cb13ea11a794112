import { existsSync } from "node:fs";
import type { Broker } from "../broker/broker.ts";
import type { Configuration } from "../config/configuration.ts";
import { errorText } from "../platform/log/log.ts";
import { IMPORTED_LINE_NOTES } from "../storage/notes.ts";
import { removeUnsavedNotes } from "../storage/notes/imported_lines.ts";
import { channelFile } from "../storage/snapshot/file_names.ts";

/** Lets the repeat of a killed import into snapshots store its lines, although a broker has run since. */
export async function forgetUnsavedImports(
  { channels, context: { log } }: Broker,
  { storage }: Configuration,
): Promise<void> {
  for (const { name, provider, store } of channels) {
    const settings = storage.providers.get(provider.name);
    if (settings?.type !== "memory" || settings.snapshotDir === undefined) continue;
    if (!existsSync(`${settings.snapshotDir}/${channelFile(IMPORTED_LINE_NOTES)}`)) continue;
    await removeUnsavedNotes(provider, name, store.next()).catch((error) =>
      log.warn("cannot read the notes of earlier imports", {
        channel: name,
        error: errorText(error),
      })
    );
  }
}
