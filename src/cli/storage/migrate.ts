/** Moves the data of a stopped broker between snapshot files and a SQLite database. */
import { existsSync } from "node:fs";
import { ownerWarning } from "../../platform/file_owner.ts";
import { behindLinks } from "../../platform/files.ts";
import { visible } from "../../platform/text/visible.ts";
import { systemClock } from "../../platform/time/clock.ts";
import { StorageFailure } from "../../storage/contract.ts";
import {
  anythingMoved,
  type MigrationReport,
  type MovedChannel,
} from "../../storage/migrate/steps/report.ts";
import { snapshotsToSqlite } from "../../storage/migrate/snapshots_to_sqlite.ts";
import { sqliteToSnapshots } from "../../storage/migrate/sqlite_to_snapshots.ts";
import { MANIFEST_FILE, SESSIONS_FILE } from "../../storage/snapshot/files/file_names.ts";
import { REVISION } from "../../version.ts";
import { counted } from "../../platform/text/counted.ts";
import type { OutputStreams } from "../streams.ts";
import { isFileError } from "./file_error.ts";
import type { MigrateCommand } from "./migrate_arguments.ts";
import { ProgressLine } from "./progress_line.ts";

const DONE = 0;
const REFUSED = 1;

/** Returns the exit code: 0 if there was data and all of it was moved, otherwise 1. */
export async function migrate(
  { flag, from, into }: MigrateCommand,
  on: OutputStreams,
  isTerminal = Deno.stderr.isTerminal(),
): Promise<number> {
  const line = new ProgressLine(on.stderr, isTerminal);
  const report: MigrationReport = {
    moved(file, channels) {
      line.clear();
      on.stdout(visible(`${file}: ${channels.map(measure).join("; ")}`) + "\n");
    },
    movedSessions({ sessions, groups, messages }) {
      line.clear();
      const counts = [
        counted(sessions, "session", "sessions"),
        counted(groups, "shared group", "shared groups"),
        counted(messages, "waiting message", "waiting messages"),
      ];
      on.stdout(`${SESSIONS_FILE}: ${counts.join(", ")}\n`);
    },
    failed: line.say,
    note: line.say,
    progress: (text) => line.show(text),
  };
  const move = flag === "snapshots-to-sqlite" ? snapshotsToSqlite : sqliteToSnapshots;
  try {
    const stamp = { revision: REVISION, now: systemClock.wall() };
    const made = existsSync(into) ? `${into}/${MANIFEST_FILE}` : behindLinks(into);
    const outcome = await move(from, into, stamp, report);
    const { moved, failed } = outcome;
    line.clear();
    if (anythingMoved(outcome)) {
      on.stdout(`moved ${files(moved)} into ${visible(into)}\n`);
      const warning = ownerWarning(made);
      if (warning !== undefined) line.say(warning);
    } else if (failed === 0) line.say(nothingToMove(from));
    if (failed > 0) line.say(`${files(failed)} not moved; ${from} is as it was`);
    return anythingMoved(outcome) && failed === 0 ? DONE : REFUSED;
  } catch (error) {
    line.clear();
    if (!(error instanceof StorageFailure) && !isFileError(error)) throw error;
    line.say(error.message);
    return REFUSED;
  }
}

export function nothingToMove(source: string): string {
  return `there is nothing to move in ${source}; nothing is created`;
}

function measure({ name, kind, entries, positions }: MovedChannel): string {
  const [one, several] = kind === "append"
    ? ["record", "records"]
    : kind === "latest"
    ? ["value", "values"]
    : ["job", "jobs"];
  let text = `${name} (${kind}) ${counted(entries, one, several)}`;
  if (positions > 0) text += `, ${counted(positions, "position", "positions")}`;
  return text;
}

function files(count: number): string {
  return counted(count, "file of channels", "files of channels");
}
