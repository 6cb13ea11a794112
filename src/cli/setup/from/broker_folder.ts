/** Reads the folder of a stopped broker, such as `--init` makes. Nothing outside it is copied. */
import { dirname, resolve } from "node:path/posix";
import { providersInUse } from "../../../config/providers_in_use.ts";
import { errorText } from "../../../platform/log/log.ts";
import { forShell } from "../../../platform/text/for_shell.ts";
import { checkSnapshots } from "../../../storage/damage/check/check_snapshots.ts";
import { FileDirectory } from "../../../storage/snapshot/files/directory.ts";
import { pathOf } from "../../storage/stopped_storage.ts";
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
    } else if (used.has(name)) {
      refuseLostStore(store, folder);
      tell(`${store} does not exist, so the provider ${name} begins empty.`);
    }
  }
  return { site, stores };
}

/** Only a broker that has never run may lack its data. */
function refuseLostStore(store: string, folder: string): void {
  const [backups] = backupFoldersBelow(folder, () => {});
  if (backups === undefined && entryAt(`${store}.lock`) === undefined) return;
  const advice = backups === undefined ? "" : ` of ${backups}`;
  throw new CannotCarry(
    `${store} is missing; put a backup${advice} there with saguin --restore, or name a backup`,
  );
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
