/**
 * Rules out by topic levels that a Will is one of a row's sender. A scan that groups by levels has
 * them at hand, whereas the row's topic would take another read.
 */
import { columnsOf, type IngestTable } from "../../config/ingest/table.ts";
import type { ScannedRow } from "../../storage/ingest.ts";
import { readSparkplugTopic } from "../payloads/sparkplug_topic.ts";
import { type KnownWill, notedCell } from "./known_wills.ts";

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
  const columns = columnsOf(table).flatMap(({ name, source }) =>
    "level" in source && by.includes(name)
      ? {
        level: source.level - 1,
        place: 2 + by.indexOf(name),
        lastIds: new Map<string | undefined, number>(),
        lastIdOfAll: 0,
      }
      : []
  );
  for (const { id = 0, topic, note } of columns.length > 0 ? wills : []) {
    const levels = topic.split("/");
    const typeLevel = note.kind === "death" ? typeLevelOf(topic) : undefined;
    for (const column of columns) {
      const { level, lastIds } = column;
      // A death speaks for the other types of message, and a node's for all of its devices.
      if (typeLevel !== undefined && (level === typeLevel || level >= levels.length)) {
        column.lastIdOfAll = Math.max(column.lastIdOfAll, id);
      } else {
        const value = notedCell(levels[level] ?? null);
        lastIds.set(value, Math.max(id, lastIds.get(value) ?? 0));
      }
    }
  }
  return (row) =>
    columns.every(({ place, lastIds, lastIdOfAll }) =>
      row[0] <= lastIdOfAll || row[0] <= (lastIds.get(notedCell(row[place])) ?? 0)
    );
}

function typeLevelOf(topic: string): number {
  return topic.slice(0, readSparkplugTopic(topic).groupEnd).split("/").length;
}
