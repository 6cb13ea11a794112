/** Reads the folder of a stopped broker, such as `--init` makes. Nothing outside it is copied. */
import { dirname, resolve } from "node:path/posix";
import { providersInUse } from "../../../config/providers_in_use.ts";
import { errorText } from "../../../platform/log/log.ts";
import { forShell } from "../../../platform/text/for_shell.ts";
import { checkSnapshots } from "../../../storage/damage/check/check_snapshots.ts";
import { FileDirectory } from "../../../storage/snapshot/files/directory.ts";
import { pathOf } from "../../storage/stopped_storage.ts";
import { timeInWords } from "./choose_backup.ts";
import { backupFoldersBelow } from "./find_backups.ts";
import { entryAt, isBelow, readPlainFile, refuseLinks, stepsTo } from "./plain_files.ts";
import { CannotCarry, loadSite, type SiteSource, type TellUser } from "./source.ts";
import { demandSound, demandStopped, isSnapshotFolder, snapshotsIn } from "./stores.ts";

/** The unit hides these from the service, and the setup empties the last. */
const HIDDEN_FOLDERS = ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/etc/saguin"];

export function readBrokerFolder(file: string, tell: TellUser): SiteSource {
  const folder = dirname(file);
  const inside = (path: string) => {
    if (isBelow(folder, path)) return path;
    throw new CannotCarry(
      `${path} is outside ${folder}; copy it there, and name the copy in ${file}`,
    );
  };
  const site = loadSite(file, (path) => readPlainFile(inside(path)));
  tell(`The site comes from ${folder}, which stays as it is. Do not start that broker again.`);
  for (const path of site.configuration.files.paths.map((path) => resolve(path))) {
    if (!isBelow(folder, path) && isPublic(path)) tell(`The service goes on reading ${path}.`);
    else site.files.set(path, readPlainFile(inside(path)));
  }
  const stores = new Map<string, string>();
  const used = providersInUse(site.configuration);
  for (const [name, provider] of site.configuration.storage.providers) {
    const written = pathOf(provider);
    if (written === undefined) continue;
    const store = resolve(written);
    refuseLinks(inside(store));
    if (entryAt(store) !== undefined) {
      demandStopped(store);
      stores.set(name, store);
      // A broker that ran with --data may have left an older store here.
      const changed = Math.max(
        ...[store, `${store}-wal`].map((it) => Number(entryAt(it)?.mtime ?? 0)),
      );
      tell(`The data comes from ${store}, last written at ${timeInWords(changed)}.`);
    } else if (used.has(name)) {
      throw new CannotCarry(`${store} is missing; ${howToFind(store, folder)}`);
    }
  }
  return { site, stores };
}

/** A broker that has never run looks like one whose data is elsewhere, which must not be left behind. */
function howToFind(store: string, folder: string): string {
  const [backups] = backupFoldersBelow(folder, () => {});
  const otherwise = backups === undefined && entryAt(`${store}.lock`) === undefined
    ? "If it has never run, start and stop it once"
    : `If the data is lost, put a backup${
      backups ? ` of ${backups}` : ""
    } there with saguin --restore, or name a backup`;
  return `if the broker ran with --data or SAGUIN_DATA, copy that folder's files to ${
    dirname(store)
  }. ${otherwise}`;
}

/** A file such as the system's CA certificates stays where it is updated. */
function isPublic(path: string): boolean {
  if (entryAt(path) === undefined) return false;
  return [path, Deno.realPathSync(path)].flatMap(stepsTo).every((step) => {
    const { mode, isDirectory } = Deno.statSync(step);
    return !HIDDEN_FOLDERS.includes(step) && (mode! & (isDirectory ? 0o1 : 0o4)) !== 0;
  });
}

export async function checkBrokerStore(store: string, data: string): Promise<void> {
  try {
    if (!isSnapshotFolder(store)) return demandSound(store, data);
    if (snapshotsIn(store).length === 0) return;
    await checkSnapshots(new FileDirectory(store), {
      finding(sentence) {
        throw new Error(sentence);
      },
      survivable() {},
      note() {},
      progress() {},
    });
  } catch (cause) {
    if (cause instanceof CannotCarry) throw cause;
    const advice = `see saguin --check-storage ${forShell(store)}`;
    throw new Error(`${store} cannot be used: ${errorText(cause)}; ${advice}`, { cause });
  }
}
