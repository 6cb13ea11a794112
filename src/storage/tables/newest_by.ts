/** A level is a part of the topic, so an index on the topic can find the newest row of each level. */
import type { Column } from "../../config/ingest/table.ts";
import type { Cell, IngestScan } from "../contract/ingest.ts";

/** The allowed values of each topic level that a scan restricts. */
export type ChosenLevels =
  readonly (readonly [level: number, values: readonly (Cell | bigint)[]])[];

export function chosenLevels({ among }: IngestScan, columns: readonly Column[]): ChosenLevels {
  return columns.flatMap(({ name, source }) =>
    "level" in source && among.has(name) ? [[source.level, among.get(name)!] as const] : []
  );
}

/** Returns the level columns that a scan for the newest rows groups or chooses by. */
export function newestLevels(scan: IngestScan, columns: readonly Column[]): string[] {
  const { newestBy, among, early } = scan;
  if (newestBy === undefined || early) return [];
  return columns.filter(({ source }) => "level" in source).map(({ name }) => name)
    .filter((name) => newestBy.includes(name) || among.has(name));
}

/** Groups by the topic instead of these levels. The newest row of each old group is still found. */
export function newestByTopic(scan: IngestScan, levels: readonly string[]): IngestScan {
  const others = scan.newestBy!.filter((name) => name !== "_topic" && !levels.includes(name));
  return { ...scan, newestBy: ["_topic", ...others] };
}
