import type { DatabaseSync } from "node:sqlite";
import { ERASED_TOPIC } from "../erased.ts";
import { Segment, SEGMENT_RECORDS, segmentOf } from "../index/segment.ts";
import { hasTable } from "../sqlite/workers/upgrade.ts";
import type { CheckedChannel } from "./entries.ts";
import type { CheckFindings } from "./report.ts";

/**
 * Checks that the topic index of a message log agrees with the stored messages. The index lets a
 * read skip messages that do not match its topic filter. It is not an error if the newest messages
 * are not indexed yet.
 */
export function checkSegments(
  database: DatabaseSync,
  { name, floor, next }: CheckedChannel,
  findings: CheckFindings,
): void {
  if (!hasTable(database, "saguin_segments")) return;
  const segments = database.prepare(
    "SELECT segment, CAST(newest AS TEXT) AS newest, levels FROM saguin_segments " +
      "WHERE channel = ? ORDER BY segment",
  );
  const records = database.prepare(
    "SELECT offset, topic, timestamp > ? AS later FROM records " +
      "WHERE channel = ? AND offset >= ? AND offset < ?",
  );
  let expected = segmentOf(floor);
  for (const row of segments.iterate(name)) {
    const number = row.segment as number;
    const segment = Segment.decode(number, row.levels as Uint8Array);
    const inPlace = number === expected && number < segmentOf(next);
    expected = number + 1;
    if (segment === undefined || !inPlace) {
      findings.add("has a damaged index", `segment ${number}`);
      continue;
    }
    const rows = records.all(
      BigInt(row.newest as string),
      name,
      segment.first,
      segment.first + SEGMENT_RECORDS,
    );
    for (const { offset, topic, later } of rows) {
      if (topic === ERASED_TOPIC) continue;
      if (later === 0 && segment.has(offset as number, topic as string)) continue;
      findings.add("has records that its index does not find", `offset ${offset}`);
    }
  }
}
