/** Gathers what belongs to a chosen backup: the site's files, and the other providers' backups. */
import { basename, dirname, resolve } from "node:path/posix";
import { providersInUse } from "../../../config/providers_in_use.ts";
import { DEFAULT_PROVIDER_NAME } from "../../../config/table/storage.ts";
import { reason } from "../../../config/walk.ts";
import { providerOfBackup } from "../../../storage/backup/names.ts";
import { filesFolderOf, NewerManifest, readSiteFiles } from "../../../storage/backup/site_files.ts";
import { pathOf } from "../../storage/stopped_storage.ts";
import { countDatabases, firstSound, timeInWords } from "./choose_backup.ts";
import { backupsIn, foldersBeside, type FoundBackup, newestFirst } from "./find_backups.ts";
import { entryAt } from "./plain_files.ts";
import {
  CannotCarry,
  type LoadedSite,
  loadSite,
  readerOf,
  type SiteSource,
  type TellUser,
} from "./source.ts";

export function readBackup(file: string, data: string, tell: TellUser): SiteSource {
  const backupFolder = dirname(file);
  const all = backupsIn([backupFolder, ...foldersBeside(backupFolder)], data);
  const own = all.find(({ path }) => path === file);
  tell(`The data comes from ${file}${own ? `, made at ${timeInWords(own.time)}` : ""}.`);
  const site = firstWholeSite([file, ...own ? nearest(own, all) : []], tell);
  if (site === undefined) {
    tell(
      "No backup of this database has the site's files, so the configuration and the passwords " +
        "are new. Give each device its password again. Add the tables, channels and alerts again, " +
        "with their old names.",
    );
    return { stores: new Map([[DEFAULT_PROVIDER_NAME, file]]), backupFolder };
  }
  const stores = new Map([[providerOf(file, site), file]]);
  for (const name of providersInUse(site.configuration)) {
    const provider = site.configuration.storage.providers.get(name)!;
    if (stores.has(name) || pathOf(provider) === undefined) continue;
    const its = all.filter((it) => it.provider === name && it.folder === backupFolder);
    const isClear = provider.type === "sqlite" && countDatabases(its) === 1;
    const backup = isClear ? firstSound(its, data, tell) : undefined;
    if (backup === undefined) {
      const has = countDatabases(its) > 1 ? "backups of several databases" : "no sound backup";
      tell(`The provider ${name} begins empty, since ${backupFolder} has ${has} for it.`);
    } else {
      stores.set(name, backup.path);
      tell(`The data of the provider ${name} comes from ${backup.path}.`);
    }
  }
  return { site, stores, backupFolder };
}

/** Returns the other backups of the database: first the older ones, then the newer ones. */
function nearest(own: FoundBackup, all: readonly FoundBackup[]): string[] {
  // A damaged backup no longer tells its database, but its files may be whole.
  const kin = all.filter((it) =>
    it.database === own.database || it.database === undefined && it.folder === own.folder
  );
  const older = kin.filter((it) => newestFirst(own, it) < 0);
  const newer = kin.filter((it) => newestFirst(own, it) > 0).reverse();
  return [...older, ...newer].map(({ path }) => path);
}

function firstWholeSite(backups: readonly string[], tell: TellUser): LoadedSite | undefined {
  for (const [i, folder] of backups.map(filesFolderOf).entries()) {
    try {
      if (entryAt(folder) === undefined) continue;
      const site = siteIn(folder);
      if (i > 0) {
        tell(
          `That backup has no usable files, so they come from ${folder}. ` +
            "Check passwords, tables and alerts that changed between the two.",
        );
      }
      return site;
    } catch (error) {
      if (error instanceof CannotCarry || error instanceof NewerManifest) throw error;
      tell(`Passed over ${folder}: ${reason(error)}.`);
    }
  }
}

function siteIn(folder: string): LoadedSite {
  const copies = readSiteFiles(folder);
  const main = copies.find(({ role }) => role === "configuration");
  if (main === undefined) throw new Error("it has no configuration");
  const read = readerOf(new Map(copies.map(({ path, bytes }) => [resolve(path), bytes])));
  const site = loadSite(resolve(main.path), read);
  // The manifest's paths have no checksum, and a missing file of the page would pass for an empty one.
  const edits = copies.find(({ role }) => role === "edits");
  if (edits !== undefined && !site.files.has(resolve(edits.path))) {
    throw new Error(`its configuration does not name ${edits.path}`);
  }
  for (const path of site.configuration.files.paths) site.files.set(resolve(path), read(path));
  return site;
}

function providerOf(file: string, { configuration }: LoadedSite): string {
  const names = [...configuration.storage.providers]
    .filter(([, { type }]) => type === "sqlite").map(([name]) => name);
  const name = names.length === 1 ? names[0] : providerOfBackup(basename(file));
  if (name !== undefined && names.includes(name)) return name;
  throw new CannotCarry(`the name of ${file} fits no provider of its configuration`);
}
