/** Tells `--check-config` what a start would say. */
import { existsSync } from "node:fs";
import { providersInUse } from "../config/providers_in_use.ts";
import type { ConfigurationPair } from "../config/in_force.ts";
import { behindLinks, inodeAt } from "../platform/files.ts";
import { errorText } from "../platform/log/log.ts";
import { dryRunStorage } from "../server/dry_run/data.ts";
import { editsFolderWarnings } from "../server/dry_run/edits_folder.ts";
import { withWait } from "../server/dry_run/losses.ts";
import { tryPorts } from "../server/dry_run/ports.ts";
import { lossesIn } from "../server/dry_run/stored.ts";
import { unusedData } from "../server/warnings/unused_data.ts";
import { lacksDatabase } from "../storage/damage/files/log_file.ts";
import { SALVAGING } from "../storage/opening/unfinished.ts";
import { sizeOf } from "../storage/sqlite/workers/connection/connection.ts";
import { retainedWarnings } from "./retained_warnings.ts";
import { retentionWarnings } from "./retention_warnings.ts";

const SERVICE_FILE = "/etc/saguin/saguin.yaml";
const SETUP_SCRIPT = "/usr/sbin/saguin-setup";
const SERVICE_NOTE =
  "note: only sudo saguin-setup --check tests what the service may read and write";

export interface StartDryRun {
  readonly refusals: readonly Error[];
  /** The names of the providers whose data was read. */
  readonly read: readonly string[];
  /** The names of the providers whose servers did not answer. */
  readonly unanswered: readonly string[];
  readonly warnings: readonly string[];
  /** The last lines of the summary. */
  readonly lines: readonly string[];
  /** The paths at which a start would create a database. */
  readonly missing: readonly string[];
}

export async function dryRunStart(
  loaded: ConfigurationPair,
  strict: boolean,
): Promise<StartDryRun> {
  const { configuration } = loaded;
  const { refusals, passed, unread, unanswered, salvaged } = await dryRunStorage(configuration, {
    quick: !strict,
  });
  const retained = await retainedWarnings(configuration, passed);
  const notes = retained.note ? [`note: ${withWait(retained.note, configuration)}`] : [];
  const warnings = retained.warnings.map((says) => withWait(says, configuration)).concat(
    salvaged.map((name) => `provider ${name} is damaged, and a start will try to salvage it`),
  );
  for (const provider of passed) {
    try {
      warnings.push(...await retentionWarnings(provider, configuration));
    } catch (error) {
      unread.push(`provider ${provider.name}: the messages of its channels: ${errorText(error)}`);
    }
    try {
      for (const { says, deletes = false } of await lossesIn(provider, configuration)) {
        warnings.push(withWait(says, configuration, deletes));
      }
    } catch (error) {
      // The start does not read the rows of tables, so a failure here does not stop it.
      unread.push(`provider ${provider.name}: the rows of its tables: ${errorText(error)}`);
    }
  }
  const read = passed.map(({ name }) => name);
  const missing = passed.flatMap((provider) =>
    provider.type === "sqlite" && wouldBeCreated(provider.filePath) ? [provider.filePath] : []
  );
  if (!strict) return { refusals, read, unanswered, warnings, lines: notes, missing };
  warnings.push(...editsFolderWarnings(loaded));
  const isStopped = unread.length + refusals.length === 0 && hasClosedFiles(loaded);
  const lines: string[] = [];
  for (const { protocol, name, where, error } of await tryPorts(configuration)) {
    // The running broker may be what listens there, and its user may have rights that this one lacks.
    const inUse = error?.cause instanceof Deno.errors.AddrInUse;
    const mayPass = inUse ? !isStopped : error?.cause instanceof Deno.errors.PermissionDenied;
    if (error !== undefined && !mayPass) refusals.push(error);
    lines.push(`port: ${where} for ${protocol} listener "${name}"${inUse ? ", in use now" : ""}`);
  }
  lines.push(...unread.map((data) => `not read: ${data}`), ...notes);
  if (configuration.file === SERVICE_FILE && existsSync(SETUP_SCRIPT)) lines.push(SERVICE_NOTE);
  return { refusals, read, unanswered, warnings, lines, missing };
}

/** A start finishes a killed salvage, which may have moved the database. */
function wouldBeCreated(filePath: string): boolean {
  const path = behindLinks(filePath);
  return lacksDatabase(path) && inodeAt(path + SALVAGING) === undefined;
}

/**
 * Returns true if the broker has only SQLite files, and no process has one of them open. The files
 * that the configuration leaves behind count too, because the running broker may still use them.
 */
function hasClosedFiles(loaded: ConfigurationPair): boolean {
  const { configuration } = loaded;
  const isClosed = (path: string) => sizeOf(`${behindLinks(path)}-shm`) === 0;
  return [...providersInUse(configuration)].every((name) => {
    const provider = configuration.storage.providers.get(name)!;
    return provider.type === "sqlite" && isClosed(provider.filePath);
  }) && unusedData(loaded).every(isClosed);
}
