/**
 * Carries out a plan. The script has stopped the service, emptied the configuration's folder, and made
 * sure that the data folder holds nothing but an unused database or the copies of an interrupted run.
 */
import { lchownSync } from "node:fs";
import { dirname } from "node:path/posix";
import { replaceFile, syncDirectory } from "../../../platform/files.ts";
import { counted } from "../../../platform/text/counted.ts";
import { copyChecked, removePartial } from "../../../storage/backup/copy.ts";
import { EMPTY_START } from "../../../storage/backup/empty_start.ts";
import { BESIDE_DATABASE } from "../../../storage/migrate/steps/places.ts";
import { PARTIAL } from "../../../storage/opening/unfinished.ts";
import { CONFIGURATION_FILE } from "../../init_template.ts";
import { entryAt, isBelow, removeWhole, stepsTo } from "./plain_files.ts";
import type { RestorePlan } from "./plan.ts";
import type { ServiceFolders, TellUser } from "./source.ts";
import {
  copyDatabase,
  copyPrivately,
  demandStopped,
  isSnapshotFolder,
  SCRATCH_FOLDER,
  snapshotsIn,
} from "./stores.ts";

/** The lock goes first, since a later run takes it for a sign that the data has been used. */
const STORE_SUFFIXES = [
  ".lock",
  ".lock-journal",
  ...BESIDE_DATABASE,
  "",
  EMPTY_START,
  ".disk-reserve",
  ".wipe-due",
];

export interface ServiceAccount {
  readonly uid: number;
  readonly gid: number;
}

export async function writeSite(
  plan: RestorePlan,
  { etc, data }: ServiceFolders,
  service: ServiceAccount,
  tell: TellUser,
): Promise<void> {
  clearPlaces(plan, data);
  for (const { from, to } of plan.copies) {
    if (isSnapshotFolder(from)) copySnapshots(from, to, service);
    else await restoreDatabase(from, to, service, tell);
    // A broker that was started meanwhile may have changed what was being copied.
    demandStopped(from);
  }
  // The configuration comes last, so that no broker can start on a part of the site.
  const main = `${etc}/${CONFIGURATION_FILE}`;
  const paths = [...plan.files.keys()].sort((a, b) => Number(a === main) - Number(b === main));
  for (const path of paths) writeOwned(path, plan.files.get(path)!, etc, service);
}

function clearPlaces({ moved }: RestorePlan, data: string): void {
  const stores = [`${data}/saguin.db`, ...moved?.stores.values() ?? []];
  stores.filter((store) => entryAt(store)?.isSymlink === false).forEach(demandStopped);
  for (const store of stores) {
    for (const suffix of STORE_SUFFIXES) removeWhole(store + suffix);
    removePartial(store + PARTIAL);
  }
  removeWhole(`${data}/${SCRATCH_FOLDER}`);
  if (moved?.editsFile !== undefined) removeWhole(moved.editsFile);
}

async function restoreDatabase(
  from: string,
  to: string,
  { uid, gid }: ServiceAccount,
  tell: TellUser,
): Promise<void> {
  const install = (partial: string) => {
    lchownSync(partial, uid, gid);
    Deno.renameSync(partial, to);
  };
  const quiet = { copied() {}, checking() {} };
  const { failedChecksums } = await copyChecked(
    from,
    to,
    quiet,
    install,
    "checksums",
    (partial) => copyDatabase(from, partial),
  );
  if (!failedChecksums) return;
  tell(
    `In ${from}, ${
      counted(failedChecksums, "checksum fails", "checksums fail")
    }; see saguin --check-storage.`,
  );
}

function copySnapshots(from: string, to: string, { uid, gid }: ServiceAccount): void {
  Deno.mkdirSync(to, { mode: 0o700 });
  for (const name of snapshotsIn(from)) {
    copyPrivately(`${from}/${name}`, `${to}/${name}`);
    lchownSync(`${to}/${name}`, uid, gid);
  }
  lchownSync(to, uid, gid);
  [to, dirname(to)].forEach(syncDirectory);
}

/** The service owns only the page's file. It reads the others through its group, but not the CA's key. */
function writeOwned(
  path: string,
  bytes: Uint8Array,
  etc: string,
  { uid, gid }: ServiceAccount,
): void {
  for (const folder of stepsTo(dirname(path)).filter((step) => entryAt(step) === undefined)) {
    Deno.mkdirSync(folder);
    Deno.chownSync(folder, null, gid);
    Deno.chmodSync(folder, 0o2750);
    syncDirectory(dirname(folder));
  }
  const isCaKey = path === `${etc}/ca.key`;
  const isPublic = path === `${etc}/ca.pem` &&
    !new TextDecoder().decode(bytes).includes("PRIVATE KEY");
  replaceFile(path, bytes, 0o600, (beside) => {
    Deno.chownSync(beside, isBelow(etc, path) ? null : uid, isCaKey ? Deno.gid() : gid);
    Deno.chmodSync(beside, isCaKey ? 0o600 : isPublic ? 0o644 : 0o640);
  });
}
