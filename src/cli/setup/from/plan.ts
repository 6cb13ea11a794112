/** Decides what `--from` will write, or refuses. It leaves the source and the machine as they are. */
import { dirname, join } from "node:path/posix";
import { defaultLocation } from "../../../config/defaults/storage.ts";
import { errorText } from "../../../platform/log/log.ts";
import { readReferencedFiles } from "../../../server/referenced_files.ts";
import { PARTIAL } from "../../../storage/opening/unfinished.ts";
import { CONFIGURATION_FILE } from "../../init_template.ts";
import { readAuthority } from "./authority.ts";
import { readBackup } from "./backup_source.ts";
import { checkBrokerStore, readBrokerFolder } from "./broker_folder.ts";
import { chooseBackup } from "./choose_backup.ts";
import { type MovedSite, moveSite, type NewMachine } from "./moved_site.ts";
import { entryAt, isBelow } from "./plain_files.ts";
import { CannotCarry, type ServiceFolders, type SiteSource, type TellUser } from "./source.ts";
import { bytesOfStore, demandRoom, demandSound, demandStopped } from "./stores.ts";

export interface RestorePlan {
  readonly source: SiteSource;
  /** Undefined for a backup without files. */
  readonly moved?: MovedSite;
  readonly copies: readonly { readonly from: string; readonly to: string }[];
  /** The site's files and the CA's, by their new paths. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** True if the site uses certificates with the names of the setup, or will. */
  readonly hasSetupTls: boolean;
}

function isConfiguration(origin: string): boolean {
  return /\.ya?ml$/.test(origin);
}

/** Also checks the stores, which takes long. `origin` is the chosen backup or configuration file. */
export async function inspectSource(
  given: string,
  machine: NewMachine,
  tell: TellUser,
): Promise<{ origin: string; plan: RestorePlan }> {
  const origin = chooseOrigin(given, machine.data, tell);
  const plan = await planRestore(origin, machine, tell);
  if (isConfiguration(origin)) {
    for (const { from } of plan.copies) await checkBrokerStore(from, machine.data);
  }
  return { origin, plan };
}

function chooseOrigin(given: string, data: string, tell: TellUser): string {
  if (entryAt(given) === undefined) {
    throw new Error(`${given} does not exist; is its disk mounted?`);
  }
  // The user has typed this path, so its own links are meant.
  const path = Deno.realPathSync(given);
  if (Deno.statSync(path).isDirectory) {
    const file = join(path, CONFIGURATION_FILE);
    return entryAt(file) === undefined ? chooseBackup(path, data, tell) : file;
  }
  if (isConfiguration(path)) return path;
  if (path.endsWith(PARTIAL)) throw new Error(`${path} is left from a backup that did not finish`);
  demandStopped(path);
  try {
    demandSound(path, data);
  } catch (cause) {
    if (cause instanceof CannotCarry) throw cause;
    throw new Error(`${path} is no sound backup: ${errorText(cause)}`, { cause });
  }
  return path;
}

export async function planRestore(
  origin: string,
  machine: NewMachine,
  tell: TellUser,
): Promise<RestorePlan> {
  refuseOwnFolders(origin, machine);
  const source = isConfiguration(origin)
    ? readBrokerFolder(origin, tell)
    : readBackup(origin, machine.data, tell);
  if (isConfiguration(origin)) {
    const { findings } = await readReferencedFiles(source.site!, Deno.readFileSync);
    if (findings !== "") throw new Error(`the source would not start:\n${findings.trimEnd()}`);
  }
  const moved = source.site && moveSite(source.site, machine, tell);
  const copies = [...source.stores].map(([name, from]) => ({
    from,
    to: moved?.stores.get(name) ?? `${machine.data}/${defaultLocation(name, "sqlite")}`,
  }));
  for (const { from } of copies) refuseOwnFolders(from, machine);
  // What an interrupted run has left goes first.
  const left = copies.flatMap(({ to }) => [to, to + PARTIAL]);
  const sum = (stores: string[]) => stores.reduce((bytes, store) => bytes + bytesOfStore(store), 0);
  demandRoom(machine.data, sum(copies.map(({ from }) => from)) - sum(left));
  const files = new Map(moved?.files);
  const hasSetupTls = !moved ||
    ["mqtt.pem", "page.pem"].some((name) => files.has(`${machine.etc}/${name}`));
  if (source.backupFolder !== undefined && hasSetupTls) {
    addAuthority(source, files, machine.etc, tell);
  }
  return { source, moved, copies, files, hasSetupTls };
}

function refuseOwnFolders(path: string, { etc, data }: ServiceFolders): void {
  const own = [etc, data].filter(entryAt).find((folder) =>
    isBelow(Deno.realPathSync(folder), path)
  );
  if (own === undefined) return;
  throw new Error(
    `the setup writes in ${own}, so ${dirname(path)} cannot be its source; move that elsewhere`,
  );
}

function addAuthority(
  { site, backupFolder }: SiteSource,
  files: Map<string, Uint8Array>,
  etc: string,
  tell: TellUser,
): void {
  const { certificate, key } = readAuthority(
    backupFolder!,
    files.get(`${etc}/ca.pem`),
    files.get(`${etc}/mqtt.pem`),
    tell,
  );
  if (site === undefined && key === undefined) {
    return tell(
      "The backups have neither certificates nor the CA's key, so devices that use TLS need the new ca.pem.",
    );
  }
  if (certificate !== undefined) files.set(`${etc}/ca.pem`, certificate);
  if (key === undefined) {
    return tell(
      "The backups lack the CA's key. The old certificates stay, so devices trust this machine " +
        "under the old one's names and addresses, but the setup cannot renew them.",
    );
  }
  files.set(`${etc}/ca.key`, key);
  if (site === undefined) {
    tell("The CA is the old one, but the new certificate has only this machine's names.");
  }
}
