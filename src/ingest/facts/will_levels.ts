/**
 * Rules out by topic levels that a Will is one of a row's sender. A scan that chooses or groups by
 * levels has them at hand, whereas a row's topic or a Will's id would take another read.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { Cell, IngestScan, ScannedRow } from "../../storage/contract/ingest.ts";
import { chosenLevels } from "../../storage/tables/newest_by.ts";
import { topicLevel } from "../../topics/level.ts";
import { type KnownWill, notedCell } from "./known_wills.ts";

/** Returns a test that is false only for a Will of whose sender the scan chooses no row. */
export function mayBeChosen(table: IngestTable, scan: IngestScan): (will: KnownWill) => boolean {
  const chosen = [...chosenLevels(scan, columnsOf(table)), ...levelsOfTopics(scan)]
    .map(([level, values]) => ({
      level,
      values: new Set(values.map((value) => value?.toString() ?? null)),
    }));
  return (will) =>
    chosen.every(({ level, values }) => {
      const value = levelOfSender(will, level);
      return value === undefined || values.has(value);
    });
}

/**
 * Returns a test that is false only for a row after which none of the Wills is its sender's.
 * @param wills with their ids
 * @param by the first columns of a row
 */
export function mayPrecedeWill(
  wills: readonly KnownWill[],
  table: IngestTable,
  by: readonly string[],
): (row: ScannedRow) => boolean {
  const columns = columnsOf(table).flatMap(({ name, source }) => {
    if (!("level" in source) || !by.includes(name)) return [];
    const lastIds = new Map<string | undefined, number>();
    let lastIdOfAll = 0;
    for (const will of wills) {
      const value = levelOfSender(will, source.level);
      const key = notedCell(value ?? null);
      const id = will.id ?? 0;
      if (value === undefined) lastIdOfAll = Math.max(lastIdOfAll, id);
      else lastIds.set(key, Math.max(id, lastIds.get(key) ?? 0));
    }
    return { place: 2 + by.indexOf(name), lastIds, lastIdOfAll };
  });
  return (row) =>
    columns.every(({ place, lastIds, lastIdOfAll }) =>
      row[0] <= lastIdOfAll || row[0] <= (lastIds.get(notedCell(row[place])) ?? 0)
    );
}

/** Returns what all topics of a Will's sender have at a level, or undefined if they may differ. */
function levelOfSender({ topic, note }: KnownWill, level: number): string | null | undefined {
  const value = topicLevel(topic, level);
  // A death speaks for the other types of message, and a node's for all of its devices.
  const differs = value === null || value === "NDEATH" || value === "DDEATH";
  return differs && note.kind === "death" ? undefined : value;
}

/** Returns the levels that a scan fixes by its filter and by its list of topics. */
function* levelsOfTopics({ filter, among }: IngestScan): Iterable<[number, Cell[]]> {
  for (const [i, value] of filter?.split("/").entries() ?? []) {
    if (value !== "+" && value !== "#") yield [i + 1, [value]];
  }
  const topics = among.get("_topic")?.map(String) ?? [];
  for (const i of topics[0]?.split("/").keys() ?? []) {
    yield [i + 1, topics.map((topic) => topicLevel(topic, i + 1))];
  }
}
