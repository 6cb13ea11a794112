/** `--check-storage` changes nothing, and can run while a broker uses the storage. */
import { visible } from "../../platform/text/visible.ts";
import { checkSnapshots } from "../../storage/damage/check/check_snapshots.ts";
import type { CheckedCounts, CheckReport } from "../../storage/damage/check/report.ts";
import { StorageFailure } from "../../storage/contract.ts";
import type { Target } from "../../storage/postgresql/client/connection.ts";
import { FileDirectory } from "../../storage/snapshot/files/directory.ts";
import { refuseForeignLog } from "../../storage/damage/files/foreign_log.ts";
import { refuseUnfinishedDatabase } from "../../storage/opening/unfinished.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import { isFileError } from "./file_error.ts";
import { ProgressLine } from "./progress_line.ts";
import { checkPatiently } from "../../storage/damage/check/lasting_findings.ts";

const DONE = 0;
const FOUND = 1;

export async function checkStorage(
  source: string | Target,
  on: OutputStreams,
  isTerminal = Deno.stderr.isTerminal(),
): Promise<number> {
  const path = typeof source === "string" ? source : `schema ${source.schema}`;
  const line = new ProgressLine(on.stderr, isTerminal);
  let found = 0;
  const report: CheckReport = {
    finding(sentence) {
      found++;
      line.clear();
      on.stdout(`${visible(sentence)}\n`);
    },
    note(sentence) {
      line.clear();
      on.stderr(`note: ${visible(sentence)}\n`);
    },
    progress: (text) => line.show(`checking ${text}`),
  };
  try {
    const { channels, entries, sessions } = await check(source, report);
    line.clear();
    const says = [
      found === 0 ? "ok" : counted(found, "finding", "findings"),
      counted(channels, "channel", "channels"),
      counted(entries, "entry", "entries"),
      counted(sessions, "session", "sessions"),
    ];
    on.stdout(`${visible(path)}: ${says.join(", ")}\n`);
    return found === 0 ? DONE : FOUND;
  } catch (error) {
    line.clear();
    if (!isFileError(error) && !(error instanceof StorageFailure)) throw error;
    on.stderr(`saguin: ${visible(path)} cannot be checked: ${visible(error.message)}\n`);
    return FOUND;
  }
}

async function check(path: string | Target, report: CheckReport): Promise<CheckedCounts> {
  if (typeof path !== "string") {
    return (await import("../../storage/postgresql/check.ts")).checkPostgresql(path, report);
  }
  refuseUnfinishedDatabase(path);
  const { isDirectory, isFile } = await Deno.stat(path);
  if (!isDirectory && !isFile) {
    throw new Deno.errors.InvalidData("it is neither a database file nor a directory");
  }
  if (isDirectory) return await checkSnapshots(new FileDirectory(path), report);
  refuseForeignLog(path);
  return checkPatiently(path, report);
}
