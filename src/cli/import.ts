/** `--import`: opens the storage of a stopped broker, and reads a file into one of its tables. */
import { existsSync, lchownSync } from "node:fs";
import { dirname } from "node:path/posix";
import { storesOf } from "../broker/broker.ts";
import type { Configuration } from "../config/configuration.ts";
import { reason } from "../config/walk.ts";
import { ImportFile } from "../import/file.ts";
import { TableImport } from "../import/import.ts";
import { ImportStopped } from "../import/reading.ts";
import { withoutUnique } from "../import/repeats.ts";
import { ImportReport } from "../import/report.ts";
import { behindLinks } from "../platform/files.ts";
import { errorText, LogfmtLog } from "../platform/log/log.ts";
import { visible } from "../platform/text/visible.ts";
import { systemClock as clock } from "../platform/time/clock.ts";
import { HeapTimers } from "../platform/time/timers.ts";
import { MadeFolders } from "../server/folders.ts";
import { loadPostgresql, makeProviders } from "../server/providers.ts";
import { BESIDE_DATABASE } from "../storage/migrate/places.ts";
import { type Provider, StorageFailure, StorageHeld } from "../storage/contract.ts";
import { refuseForeignLog } from "../storage/sqlite/foreign_log.ts";
import { REVISION } from "../version.ts";
import type { ImportCommand } from "./import_arguments.ts";
import type { Dependencies } from "./main.ts";
import { isFileError } from "./storage/file_error.ts";
import { ProgressLine } from "./storage/progress_line.ts";

/** How often the progress is a line of its own, if the output is no terminal. */
const LOGGED_EVERY_MS = 5_000;

export async function importCommand(
  { from, table: name, flags, isDryRun }: ImportCommand,
  configuration: Configuration,
  on: Dependencies,
): Promise<number> {
  const isTerminal = Deno.stderr.isTerminal();
  const line = new ProgressLine(on.stderr, isTerminal);
  const warn = (text: string) => {
    line.clear();
    on.stderr(`${visible(text)}\n`);
  };
  const show = (text: string) => {
    line.clear();
    on.stdout(`${visible(text)}\n`);
  };
  const { tables = [], routes = [] } = configuration.ingest ?? {};
  const table = tables.find((each) => each.name.toLowerCase() === name.toLowerCase());
  if (table === undefined) {
    const known = tables.map((each) => each.name).join(", ") || "none; add one under ingest.routes";
    warn(`saguin: the configuration has no table ${name}; it has ${known}`);
    return 1;
  }
  const began = clock.monotonic();
  let logged = began;
  const progress = (text: string) => {
    if (isTerminal) return line.show(text);
    if (clock.monotonic() - logged < LOGGED_EVERY_MS) return;
    logged = clock.monotonic();
    warn(text);
  };
  const own = routes.filter((route) => route.table === table.name);
  const filters = own.map(({ filter }) => filter);
  const report = new ImportReport(table, filters, Date.now(), warn, progress);
  const work = new TableImport(new ImportFile(from), table, own, report);
  try {
    await work.examine(flags);
    if (isDryRun) await work.dryRun(show);
    else await withStorage(configuration, on, (provider) => work.run(provider));
  } catch (error) {
    if (error instanceof StorageFailure) {
      const isHeld = error instanceof StorageHeld;
      warn(`saguin: ${error.message}${isHeld ? "; stop the broker for the import" : ""}`);
    } else if (error instanceof ImportStopped) warn(`saguin: ${from}: ${error.message}`);
    else if (isFileError(error)) warn(`saguin: ${from}: ${reason(error)}`);
    else throw error;
    if (report.stored > 0 && !isDryRun) {
      warn(`${report.stored} rows are stored. The next import adds the rest.`);
    }
    return 1;
  }
  line.clear();
  const summary = report.summary((clock.monotonic() - began) / 1000, isDryRun);
  (report.succeeded ? on.stdout : on.stderr)(summary.map((text) => `${visible(text)}\n`).join(""));
  return report.succeeded ? 0 : 1;
}

/** Opens the tables' provider as a start does, so it takes the same lock and makes the same tables. */
async function withStorage(
  configuration: Configuration,
  on: Dependencies,
  work: (provider: Provider) => Promise<void>,
): Promise<void> {
  const { storage, tables } = configuration.ingest!;
  const log = new LogfmtLog(configuration.brokerId, "error", clock, on.stderr);
  const failed = (error: unknown) => on.stderr(`saguin: ${visible(errorText(error))}\n`);
  const timers = new HeapTimers(clock, failed);
  const settings = configuration.storage.providers.get(storage)!;
  try {
    if (settings.type === "sqlite") refuseForeignLog(settings.filePath);
    if (settings.type === "sqlite" && !existsSync(settings.filePath)) {
      new MadeFolders().make(configuration, log);
    }
  } catch (error) {
    throw new ImportStopped(errorText(error));
  }
  const ingest = { ...configuration.ingest!, tables: tables.map(withoutUnique) };
  const provider = makeProviders({ ...configuration, ingest }, {
    clock,
    timers,
    log,
    revision: REVISION,
    spawn: on.spawn!,
    postgresql: await loadPostgresql(configuration),
    onFatal: failed,
  }).get(storage)!;
  const handOver = settings.type === "sqlite" ? handingOver(settings.filePath) : () => {};
  try {
    await provider.awaitLease?.(new AbortController().signal);
    await provider.open(storesOf(configuration, storage));
    handOver();
    await work(provider).finally(() => provider.close());
  } finally {
    timers.stop();
    handOver();
  }
}

/** Returns a function that gives the files that root has made to the user who runs the broker. */
function handingOver(database: string): () => void {
  if (Deno.uid() !== 0) return () => {};
  const path = behindLinks(database);
  const { uid } = Deno.statSync(existsSync(path) ? path : dirname(path));
  const files = ["", ...BESIDE_DATABASE, ".lock", ".disk-reserve"].map((side) => path + side);
  return () => {
    for (const file of files.filter((file) => existsSync(file))) lchownSync(file, uid!, -1);
  };
}
