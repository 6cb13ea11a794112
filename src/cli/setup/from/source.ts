/** What `saguin-setup --from` carries over, whether it comes from backups or from a broker's folder. */
import { resolve } from "node:path/posix";
import type { ConfigurationPair } from "../../../config/in_force.ts";
import { loadConfiguration } from "../../../config/load.ts";
import type { ReadFile } from "../../../config/named_files.ts";
import type { Block, Setting } from "../../../config/settings.ts";
import { ENVIRONMENT_LOGIN } from "../../../config/table/key.ts";
import { EMPTY_FILE_BYTES } from "../../../storage/sqlite/file/page_size.ts";

/** An older backup is no way around this error, so it ends the search for a sound one. */
export class CannotCarry extends Error {}

export interface ServiceFolders {
  readonly etc: string;
  readonly data: string;
}

export interface LoadedSite extends ConfigurationPair {
  /** The files to carry, by their normalised paths. */
  readonly files: Map<string, Uint8Array>;
}

export interface SiteSource {
  /** Undefined for a backup without files. */
  readonly site?: LoadedSite;
  /** The database or the folder of snapshots, by provider. */
  readonly stores: ReadonlyMap<string, string>;
  /** Undefined for a broker's folder. */
  readonly backupFolder?: string;
}

/** Takes a sentence for the user. */
export type TellUser = (sentence: string) => void;

/** Loads a configuration with its includes and the page's file, but not the files that keys name. */
export function loadSite(file: string, read: ReadFile): LoadedSite {
  const files = new Map<string, Uint8Array>();
  const variables = new Set<string>();
  const loading = loadConfiguration(file, {
    emptyDatabaseBytes: EMPTY_FILE_BYTES,
    readFile(written) {
      const path = resolve(written);
      files.set(path, read(path));
      return files.get(path)!;
    },
    onReferences(names) {
      for (const name of names) if (name.startsWith("SAGUIN_")) variables.add(name);
    },
  });
  if (
    "settings" in loading &&
    settingsBelow(loading.settings).some(({ value }) => value === ENVIRONMENT_LOGIN)
  ) variables.add("SAGUIN_USER");
  if (variables.size > 0) {
    throw new CannotCarry(
      `the source's ${file} refers to the environment (${[...variables].join(", ")}), ` +
        "which cannot be carried over; move this site by hand",
    );
  }
  if ("findings" in loading) {
    throw new CannotCarry(
      `this saguin cannot load the source's configuration:\n${loading.findings.trimEnd()}`,
    );
  }
  const { configuration, settings } = loading;
  for (const [name, { type }] of configuration.storage.providers) {
    if (type !== "postgresql") continue;
    throw new CannotCarry(
      `the provider ${name} uses PostgreSQL, which cannot be carried over; move this site by hand`,
    );
  }
  return { configuration, settings, files };
}

export function readerOf(files: ReadonlyMap<string, Uint8Array>): ReadFile {
  return (path) => {
    const bytes = files.get(resolve(path));
    if (bytes === undefined) throw new Deno.errors.NotFound(`there is no copy of ${path}`);
    return bytes;
  };
}

export function settingsBelow(block: Block): Setting[] {
  const below = [...block.blocks.values(), ...[...block.lists.values()].flat()];
  return [...block.settings.values(), ...below.flatMap(settingsBelow)];
}
