/** Copies all that SQLite can still read of a damaged database into a sound one. */
import { inheritOwner } from "../../../platform/file_owner.ts";
import { behindLinks } from "../../../platform/files.ts";
import { errorText } from "../../../platform/log/log.ts";
import { collectGarbage } from "../../../platform/memory/garbage.ts";
import { backUp, type CopyProgress } from "../../backup/copy.ts";
import { isDamaged, mayPass, SQLITE_NOTADB, sqliteCode } from "../../sqlite/errors/result_codes.ts";
import { AMQP_TABLES } from "../../sqlite/workers/schema/amqp_schema.ts";
import { pragma } from "../../sqlite/workers/connection/connection.ts";
import { OLDEST_SCHEMA, upgradeSchema } from "../../sqlite/workers/schema/schema.ts";
import { atomically, hasTable, versionAfter } from "../../sqlite/workers/schema/upgrade.ts";
import { PARTIAL } from "../../opening/unfinished.ts";
import { dropDoubtfulReceipts, noteSalvageForBridges } from "./bridges.ts";
import { repairChannels } from "./channels.ts";
import { DamagedFile, NothingReadable } from "./damaged_file.ts";
import { SalvagedSchema } from "./definitions.ts";
import { removeOrphans, setRollupsAside } from "./dependents.ts";
import { findNeeds } from "./needs.ts";
import { repairNotes } from "./notes.ts";
import { Losses, type RightAtRisk, type SalvageReport } from "./report.ts";
import { rightsAtRisk } from "./rights.ts";
import { raiseSequences } from "./sequences.ts";
import { copyTable, CREATE_MISSING, MISSING, type Salvaging } from "./table_copy.ts";
import { MARK_UNSUMMED_NOTES, MESSAGE_TABLES } from "../../sqlite/checksums/columns.ts";
import { failedMessages } from "../../sqlite/checksums/tables.ts";
import { FailureHasPassed } from "./failed_reads.ts";
import { pauseThread } from "../files/second_read.ts";
import { FileSystemFailure, UnreadableBlock } from "../files/blocks.ts";
import { repairProgress } from "../../sqlite/workers/bookkeeping/progress_repairs.ts";
import { readerInWords } from "../../sessions/readers.ts";
import { openDatabase } from "../../sqlite/file/open_database.ts";

/** A salvage begins again if a failed read turns out to have passed. */
const MOST_TRIES = 3;

const CACHE_KIB = 16 * 1024;
/** After so many bytes, progress is reported and the rows' buffers are freed. */
const STEP_BYTES = 16 * 1024 * 1024;

export type FileFindings = Pick<DamagedFile, "unreadable" | "lostCommits" | "lacksStartOfLog">;

interface SalvageProgress extends CopyProgress {
  /** Each try calls it, also if the files then turn out to hold nothing. */
  examined?(findings: FileFindings): void;
}

/**
 * Writes the new file `target` as a backup is written: private, checked, and under its name only
 * when it is complete. It blocks the thread. The caller must hold the provider's lock, and have no
 * connection to `damaged`. A second call removes what a killed one has left.
 *
 * @throws StorageFailure if nothing can be read, or an error of SQLite or the operating system, as
 *   for a full disk. `target` is then absent.
 */
export async function salvage(
  damaged: string,
  target: string,
  progress: SalvageProgress,
): Promise<SalvageReport> {
  let wasNothingReadable = false;
  for (let tries = 1;; tries++) {
    try {
      return await tryToSalvage(damaged, target, progress, tries >= MOST_TRIES);
    } catch (error) {
      if (error instanceof NothingReadable) {
        // This can lead to a reset, so it must be found twice.
        if (wasNothingReadable) throw error;
        wasNothingReadable = true;
      } else {
        const isOfRead = error instanceof FailureHasPassed || error instanceof FileSystemFailure ||
          mayPass(error);
        if (!isOfRead || tries >= MOST_TRIES) throw error;
      }
    }
    pauseThread();
  }
}

async function tryToSalvage(
  damaged: string,
  target: string,
  progress: SalvageProgress,
  isLastTry: boolean,
): Promise<SalvageReport> {
  const losses = new Losses();
  let unreadable: string[] = [];
  let rights: RightAtRisk[] = [];
  const summary = await backUp(damaged, target, progress, "full", (partial) => {
    inheritOwner(partial);
    using file = new DamagedFile(behindLinks(damaged), partial + PARTIAL, isLastTry);
    unreadable = file.unreadable;
    try {
      file.open();
    } catch (error) {
      if (error instanceof UnreadableBlock) throw error;
      if (!isDamaged(error) && sqliteCode(error) !== SQLITE_NOTADB) throw error;
      file.demandWorkingDisk();
      throw new NothingReadable(unreadable[0] ?? `${damaged}: ${errorText(error)}`, error);
    } finally {
      progress.examined?.(file);
    }
    using database = openDatabase(partial, { enableForeignKeyConstraints: false });
    pragma(database, `page_size=${file.pageSize}`);
    pragma(database, `cache_size=-${CACHE_KIB}`);
    pragma(database, "synchronous=OFF");
    const salvaging = { file, target: database, losses, copied: counting(progress, file.bytes) };
    progress.copied(0, file.bytes);
    rights = atomically(database, () => fill(salvaging));
    file.confirmFailedReads();
    progress.copied(file.bytes, file.bytes);
  });
  return {
    ...summary,
    entries: summary.entries! - losses.placeholders,
    rights,
    unreadable,
    ...losses.summary(),
  };
}

function counting(progress: CopyProgress, total: number): (bytes: number) => void {
  let done = 0;
  let reported = 0;
  return (bytes) => {
    done += bytes;
    if (done - reported < STEP_BYTES) return;
    reported = done;
    collectGarbage();
    progress.copied(Math.min(done, total), total);
  };
}

/** They are reported as rows are that could not be read. */
function removeFailedMessages({ target }: Salvaging): void {
  const note = target.prepare(`REPLACE INTO ${MISSING} VALUES (?, ?, ?, ?)`);
  for (const { table, rowid, owner, key } of failedMessages(target)) {
    note.run(table, rowid, owner, key);
  }
  for (const table of MESSAGE_TABLES.filter((table) => hasTable(target, table))) {
    target.prepare(`DELETE FROM ${table} WHERE rowid IN (SELECT id FROM ${MISSING} WHERE of = ?)`)
      .run(table);
  }
}

function fill(salvaging: Salvaging): RightAtRisk[] {
  const { file, target, losses } = salvaging;
  if (file.lostCommits) {
    losses.notes.push(
      "the -wal file is damaged: its last commits are lost; cannot tell what they held",
    );
  } else if (file.endsWithinFrame()) {
    losses.notes.push(
      "the -wal file ends within a write, as it may after a kill; cannot tell whether commits followed",
    );
  }
  const definitions = new SalvagedSchema(file, target, losses);
  const { tables, ownTables, whole } = definitions;
  target.prepare(CREATE_MISSING).run();
  for (const table of tables) copyTable(salvaging, table, ownTables.has(table));
  if (file.version === OLDEST_SCHEMA) upgradeSchema(target, OLDEST_SCHEMA, undefined);
  removeFailedMessages(salvaging);
  if (hasTable(target, AMQP_TABLES.knownBy)) {
    target.prepare("INSERT INTO saguin_parts VALUES (?, ?)")
      .run(AMQP_TABLES.name, versionAfter(1, AMQP_TABLES.steps));
  }
  repairNotes(salvaging);
  const rights = rightsAtRisk(salvaging, whole);
  if (losses.unsure.has("positions")) {
    losses.notes.push("a reader whose position is lost begins where a new one would");
  }
  repairChannels(salvaging);
  removeOrphans(salvaging, tables);
  for (const { reader, channel, fault } of repairProgress(target)) {
    losses.notes.push(
      `${readerInWords(reader)} may get records of channel ${channel} twice: ` +
        `the progress of its filters ${fault}`,
    );
  }
  raiseSequences(salvaging);
  if (!whole || losses.touches("saguin_rollups")) setRollupsAside(salvaging, tables);
  const missing = target.prepare(`SELECT of, count(*) AS n FROM ${MISSING} GROUP BY of`).all();
  for (const { of, n } of missing) losses.addRows(of as string, n as number);
  const ingestTables = tables.filter((table) => !ownTables.has(table));
  noteSalvageForBridges(salvaging, ingestTables);
  dropDoubtfulReceipts(salvaging, ingestTables);
  target.prepare(`DROP TABLE ${MISSING}`).run();
  target.prepare(MARK_UNSUMMED_NOTES).run();
  findNeeds(salvaging);
  definitions.finish();
  return rights;
}
