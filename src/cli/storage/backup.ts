import { visible } from "../../platform/text/visible.ts";
import { isPostgresqlUrl } from "../../config/values/postgresql_url.ts";
import type { CopyProgress, CopySummary } from "../../storage/backup/copy.ts";
import { restore } from "../../storage/backup/restore.ts";
import { RunningBackup } from "../../storage/backup/running_backup.ts";
import { StorageFailure } from "../../storage/contract.ts";
import type { CheckStreams } from "./check_storage.ts";
import { counted } from "../counted.ts";
import { isFileError } from "./file_error.ts";
import { ProgressLine } from "./progress_line.ts";

export interface BackupCommand {
  readonly kind: "backup" | "restore";
  readonly from: string;
  readonly to: string;
}

const MIB = 1024 * 1024;

const LINE_EVERY_MS = 5_000;

export async function backupCommand(
  { kind, from, to }: BackupCommand,
  on: CheckStreams & { readonly spawn?: (name: string) => Worker },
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
    const summary: CopySummary & { setAside?: string } = kind === "backup"
      ? await new RunningBackup(on.spawn!, from, to, progress).made
      : await restore(from, to, progress);
    line.clear();
    const says = [
      kind === "backup" ? "backed up and checked" : "restored and checked",
      counted(summary.bytes, "byte", "bytes"),
      counted(summary.channels!, "channel", "channels"),
      counted(summary.entries!, "entry", "entries"),
      counted(summary.sessions!, "session", "sessions"),
    ];
    on.stdout(`${visible(to)}: ${says.join(", ")}\n`);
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
    const nothing = kind === "backup" ? "no backup was made" : "nothing was restored";
    on.stderr(`saguin: ${nothing}: ${visible(error.message)}\n`);
    return 1;
  }
}
