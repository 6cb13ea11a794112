/** Reads a file through a dry run in this process. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { readArguments } from "../../src/cli/arguments.ts";
import { ImportFile } from "../../src/import/file.ts";
import { TableImport } from "../../src/import/import.ts";
import type { ImportedRow } from "../../src/import/repeats.ts";
import { ImportReport } from "../../src/import/report.ts";
import { accepted, LEAST, load } from "../config/support.ts";

export const NOON = "2025-07-01T12:00:00Z";
export const HALL = ["--topic=home/hall", "--time-zone=UTC"];
export const BERLIN = ["--topic=home/hall", "--time-zone=Europe/Berlin"];

export async function read(
  lines: string[] | Uint8Array,
  flags = HALL,
  columns = "temp: REAL",
  keys = "",
) {
  const route = `{filter: home/+, table: t, levels: {room: 2}, columns: {${columns}}, ${keys}}`;
  const { tables: [table], routes } = accepted(load(`${LEAST}ingest: {routes: [${route}]}`))
    .ingest!;
  const command = readArguments(["--import=file", "--table=t", ...flags]);
  assert.ok("flags" in command, JSON.stringify(command));
  const said: string[] = [];
  const rows: ImportedRow[] = [];
  const report = new class extends ImportReport {
    override committed(fresh: readonly ImportedRow[], repeats: number) {
      rows.push(...fresh);
      super.committed(fresh, repeats);
    }
  }(table, ["home/+"], Date.now(), (text) => said.push(text), () => {});
  const path = Deno.makeTempFileSync();
  try {
    writeFileSync(path, Array.isArray(lines) ? `${lines.join("\n")}\n` : lines);
    const work = new TableImport(new ImportFile(path), table, routes, report);
    await work.examine(command.flags);
    await work.dryRun((text) => said.push(text));
  } finally {
    Deno.removeSync(path);
  }
  return {
    rows,
    times: rows.map(({ at }) => at),
    docs: rows.map(({ doc }) => JSON.parse(doc)),
    said: [...said, ...report.summary(1, true)].join("\n"),
  };
}

export const timed = (times: string[]) => ["time,temp", ...times.map((time) => `${time},1`)];
