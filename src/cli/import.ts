/** `--import`: opens the storage of a stopped broker, and reads a file into one of its tables. */
import type { Configuration } from "../config/configuration.ts";
import { reason } from "../config/walk.ts";
import { ImportFile } from "../import/file.ts";
import { TableImport } from "../import/import.ts";
import { ImportStopped } from "../import/reading.ts";
import { withoutUnique } from "../import/repeats.ts";
import { ImportReport } from "../import/report.ts";
import { visible } from "../platform/text/visible.ts";
import { systemClock as clock } from "../platform/time/clock.ts";
import { type Provider, StorageFailure, StorageHeld } from "../storage/contract.ts";
import type { ImportCommand } from "./import_arguments.ts";
import type { Dependencies } from "./main.ts";
import { isFileError } from "./storage/file_error.ts";
import { ProgressLine } from "./storage/progress_line.ts";
import { withStorage } from "./storage/stopped_storage.ts";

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
  const { tables = [], routes = [], plausible } = configuration.ingest ?? {};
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
  const work = new TableImport(new ImportFile(from), table, own, report, plausible);
  try {
    await work.examine(flags);
    if (isDryRun) await work.dryRun(show);
    else {
      const ingest = { ...configuration.ingest!, tables: tables.map(withoutUnique) };
      const run = (provider: Provider) => work.run(provider);
      await withStorage({ ...configuration, ingest }, ingest.storage, on, run);
    }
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
