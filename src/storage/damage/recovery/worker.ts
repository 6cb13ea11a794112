/** Salvages or checks on a thread, so that the process still takes signals and renews its leases. */
import { dirname } from "node:path/posix";
import { inheritOwner } from "../../../platform/file_owner.ts";
import { errorText } from "../../../platform/log/log.ts";
import { NothingReadable, RESTORE_ADVICE } from "../salvage/damaged_file.ts";
import {
  describeLosses,
  describeNeeds,
  rightAgainstReset,
  type RightAtRisk,
  RISKS,
} from "../salvage/report.ts";
import { type FileFindings, salvage } from "../salvage/salvage.ts";
import { checkPatiently, failsCheck } from "../check/lasting_findings.ts";
import { demandDisk, diskFailure } from "../files/disk.ts";
import { FileSystemFailure } from "../files/blocks.ts";
import { showsDamage } from "../../sqlite/errors/damage.ts";
import { isDatabaseDiskFailure } from "../../migrate/steps/disk_failures.ts";
import { SQLITE_BUSY, sqliteCode } from "../../sqlite/errors/result_codes.ts";

/** An alert must fit into a message. The folder of the damaged file gets the whole list. */
const MOST_RANGES = 20;
const LONGEST_TEXT = 1_500;
const MOST_READERS = 5;
const LONGEST_NEEDS = 750;

const ALL_LOST = "nothing could be read, so all its data is lost and it has begun empty";

interface SalvageRequest {
  readonly path: string;
  readonly target: string;
  /** The stored rights that the configuration relies on. */
  readonly rights: readonly RightAtRisk[];
  /** True if an empty database may take the place of one of which nothing can be read. */
  readonly resets: boolean;
}

/** Without a target, the database is only checked. */
export type RecoveryRequest = SalvageRequest | { readonly path: string };

/** `lost` ends a salvage, and is empty after a check that has found nothing. */
export type SalvageNews =
  | { readonly step: string }
  | { readonly unreadable: string }
  | { readonly lost: string }
  | { readonly error: string; readonly isOfFileSystem?: boolean };

export async function answerSalvage(
  request: RecoveryRequest,
  tell: (news: SalvageNews) => void,
): Promise<void> {
  const step = (step: string) => tell({ step });
  try {
    if (!("target" in request)) step("checking the disk");
    demandDisk(request.path);
    if ("target" in request) return tell({ lost: await salvageOrReset(request, tell) });
    demandSound(request.path, step);
    tell({ lost: "" });
  } catch (thrown) {
    const error = diskFailure(request.path) ?? thrown;
    tell({
      error: errorText(error),
      ...error instanceof FileSystemFailure && { isOfFileSystem: true },
    });
  }
}

class Unsound extends Error {}

/** @throws FileSystemFailure if the check cannot be made, and any other error for damage */
function demandSound(path: string, step: (text: string) => void): void {
  try {
    checkPatiently(path, {
      finding(sentence) {
        throw new Unsound(sentence);
      },
      failed(error) {
        if (preventsCheck(error)) throw error;
      },
      // The start gets over a garbled note by itself, so it is no reason for a salvage.
      survivable() {},
      note() {},
      progress: (part) => step(`checking ${part}`),
    }, () => {
      demandDisk(path);
      if (failsCheck(path, "quick_check")) throw new Unsound("a page is damaged");
    });
  } catch (error) {
    throw preventsCheck(error) ? FileSystemFailure.ofRead(path, error) : error;
  }
}

/** The runtime gives no code to a file that SQLite cannot open. */
function preventsCheck(error: unknown): boolean {
  if (error instanceof Unsound || error instanceof FileSystemFailure || showsDamage(error)) {
    return false;
  }
  return isDatabaseDiskFailure(error) || sqliteCode(error) === SQLITE_BUSY ||
    /\(os error \d+\)|unable to open database/.test(errorText(error));
}

/** Returns a text that says what was lost. */
async function salvageOrReset(
  { path, target, rights, resets }: SalvageRequest,
  tell: (news: SalvageNews) => void,
): Promise<string> {
  const step = (step: string) => tell({ step });
  let files: FileFindings | undefined;
  try {
    const found = await salvage(path, target, {
      copied: (bytes, total) => step(`copied ${bytes} of ${total} bytes`),
      checking: (part) => step(`checking ${part}`),
      examined: (findings) => files = findings,
    });
    const report = { ...found, rights: found.rights.filter((right) => rights.includes(right)) };
    const lines = describeLosses(report, MOST_RANGES);
    if (report.rights.length > 0) throw new Error(lines[0]);
    if (rights.includes("users") && files?.lostCommits) {
      // The salvage has seen no sign of users, but the damaged part may have held all of them.
      if (files.lacksStartOfLog) throw new Error(RISKS.users);
      lines.push("check the run-time users, since the lost commits may have added some");
    }
    listLosses(target, [...describeLosses(report), ...describeNeeds(report), ...report.unreadable]);
    const needs = shortened(describeNeeds(report, MOST_READERS), LONGEST_NEEDS);
    return shortened(lines, LONGEST_TEXT) + (needs && `; ${needs}`);
  } catch (error) {
    if (!resets || !(error instanceof NothingReadable)) throw error;
    const right = rightAgainstReset(rights);
    // With the cause too, the remedy would not fit into a field of the log.
    if (right !== undefined) {
      throw new Error(`${RISKS[right]}; nothing can be read; ${RESTORE_ADVICE}`);
    }
    demandDisk(path);
    Deno.writeFileSync(target, new Uint8Array(), { createNew: true, mode: 0o600 });
    listLosses(target, [ALL_LOST, error.why]);
    return ALL_LOST;
  } finally {
    for (const unreadable of files?.unreadable ?? []) tell({ unreadable });
  }
}

function shortened(lines: readonly string[], most: number): string {
  const text = lines.join("; ");
  return text.length > most ? `${text.slice(0, most)}...` : text;
}

function listLosses(target: string, lines: readonly string[]): void {
  const list = `${dirname(target)}/lost.txt`;
  Deno.writeTextFileSync(list, lines.join("\n") + "\n", { createNew: true });
  inheritOwner(list);
}
