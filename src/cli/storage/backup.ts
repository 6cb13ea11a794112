import { visible } from "../../platform/text/visible.ts";
import { isPostgresqlUrl } from "../../config/values/postgresql_url.ts";
import type { CopyProgress, CopySummary } from "../../storage/backup/copy.ts";
import { restore } from "../../storage/backup/restore.ts";
import { RunningBackup } from "../../storage/backup/running_backup.ts";
import { StorageFailure } from "../../storage/contract.ts";
import { ownerWarning } from "../../platform/file_owner.ts";
import { behindLinks } from "../../platform/files.ts";
import { refuseForeignLog } from "../../storage/damage/files/foreign_log.ts";
import { ProviderLock } from "../../storage/opening/lock.ts";
import { sourceDatabase } from "../../storage/migrate/steps/places.ts";
import { describeLosses, describeNeeds } from "../../storage/damage/salvage/report.ts";
import { salvage } from "../../storage/damage/salvage/salvage.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import { isFileError, namingUnreadableFile } from "./file_error.ts";
import { ProgressLine } from "./progress_line.ts";

export interface BackupCommand {
  readonly kind: keyof typeof OUTCOMES;
  readonly from: string;
  readonly to: string;
}

interface CommandSummary extends CopySummary {
  readonly setAside?: string;
  readonly losses?: readonly string[];
  readonly needs?: readonly string[];
  readonly unreadable?: readonly string[];
}

const OUTCOMES = {
  backup: { done: "backed up", failed: "no backup was made" },
  restore: { done: "restored", failed: "nothing was restored" },
  salvage: { done: "salvaged", failed: "nothing was salvaged" },
};

const MIB = 1024 * 1024;

const LINE_EVERY_MS = 5_000;

export async function backupCommand(
  { kind, from, to }: BackupCommand,
  on: OutputStreams & { readonly spawn?: (name: string) => Worker },
  isTerminal = Deno.stderr.isTerminal(),
): Promise<number> {
  if (isPostgresqlUrl(from) || isPostgresqlUrl(to)) {
    on.stderr(`saguin: --${kind} is for SQLite; use pg_dump and pg_restore for PostgreSQL\n`);
    return 1;
  }
  const line = new ProgressLine(on.stderr, isTerminal);
  let nextLine = performance.now() + LINE_EVERY_MS;
  const show = (text: string) => {
    line.show(text);
    if (isTerminal || performance.now() < nextLine) return;
    nextLine = performance.now() + LINE_EVERY_MS;
    on.stderr(`${visible(text)}\n`);
  };
  const progress: CopyProgress = {
    copied: (bytes, total) =>
      show(`copied ${Math.floor(bytes / MIB)} of ${Math.floor(total / MIB)} MiB`),
    checking: (part) => show(`checking ${part}`),
  };
  try {
    // The backup's own thread cannot ask this.
    refuseForeignLog(from);
    const summary: CommandSummary = kind === "backup"
      ? await new RunningBackup(on.spawn!, from, to, progress).made
      : await (kind === "restore" ? restore : salvageStopped)(from, to, progress);
    line.clear();
    for (const why of summary.unreadable ?? []) on.stderr(`saguin: ${visible(why)}\n`);
    for (const loss of summary.losses ?? []) on.stdout(`${visible(loss)}\n`);
    const says = [
      `${OUTCOMES[kind].done} and checked`,
      counted(summary.bytes, "byte", "bytes"),
      counted(summary.channels!, "channel", "channels"),
      counted(summary.entries!, "entry", "entries"),
      counted(summary.sessions!, "session", "sessions"),
    ];
    const { failedChecksums = 0 } = summary;
    const failed = counted(failedChecksums, "failed checksum", "failed checksums");
    if (failedChecksums > 0) says.push(failed);
    on.stdout(`${visible(to)}: ${says.join(", ")}\n`);
    for (const need of summary.needs ?? []) on.stdout(`${visible(need)}\n`);
    if (failedChecksums > 0) {
      on.stderr(
        `saguin: ${visible(from)} has ${failed}, so its copy has too; ` +
          "a broker leaves those entries out, and saguin --check-storage names them\n",
      );
    }
    const warning = kind === "salvage" ? ownerWarning(to) : undefined;
    if (warning !== undefined) on.stderr(`saguin: ${visible(warning)}\n`);
    if (summary.setAside !== undefined) {
      on.stdout(`the old files are in ${visible(summary.setAside)}\n`);
    }
    return 0;
  } catch (error) {
    line.clear();
    // The failure of a thread arrives as a plain Error.
    const expected = isFileError(error) || error instanceof StorageFailure ||
      (error instanceof Error && error.constructor === Error);
    if (!expected) throw error;
    // A salvage gets past bad blocks, so they are not why it has failed.
    const why = kind === "salvage" ? error.message : namingUnreadableFile(from, error.message);
    on.stderr(`saguin: ${OUTCOMES[kind].failed}: ${visible(why)}\n`);
    return 1;
  }
}

async function salvageStopped(
  from: string,
  to: string,
  progress: CopyProgress,
): Promise<CommandSummary> {
  sourceDatabase(from);
  const lock = ProviderLock.takeToRead(`${behindLinks(from)}.lock`, from);
  try {
    const report = await salvage(from, to, progress);
    return { ...report, losses: describeLosses(report), needs: describeNeeds(report) };
  } finally {
    lock?.abandon();
  }
}
