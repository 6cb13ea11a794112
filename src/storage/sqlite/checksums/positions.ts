/**
 * Guards stored positions, because a garbled one could make its reader skip records. Each has a copy of
 * its offset, and a checksum in two halves. The upper half covers that copy and `last_seen`, and the lower
 * half the acknowledged ranges. Only a position whose upper half fits is checked, so a copy that is itself
 * garbled or outdated moves nobody back.
 */
import type { DatabaseSync } from "node:sqlite";
import type { Offset } from "../../record.ts";
import { textChecksum } from "../../hashes/fnv.ts";
import { EMPTY_PROGRESS } from "../../sessions/progress_text.ts";

const HALF = 2 ** 23;

const IS_GARBLED = "saguin_is_garbled(offset, offset_copy, last_seen, beyond, checksum)";

/** A position beyond the end of its log is left to the start's pull-back, which raises a problem. */
const TO_RESTORE = `(offset > offset_copy OR beyond IS NOT NULL)
    AND offset <= (SELECT next FROM channels WHERE name = channel)
    AND ${IS_GARBLED}`;

export function positionChecksum(
  offset: Offset,
  lastSeen: bigint | string,
  ranges: string | null,
): number {
  return textChecksum(`${offset} ${lastSeen}`) % HALF * HALF + textChecksum(ranges ?? "") % HALF;
}

/**
 * Moves garbled positions back to their copies, and returns how many there were. Their readers may get
 * records twice.
 */
export function restorePositions(database: DatabaseSync): number {
  defineGarbledTest(database);
  const restore = database.prepare(
    `UPDATE positions SET offset = min(offset, offset_copy), beyond = NULL, checksum = NULL,
      filter_progress = iif(filter_progress IS NULL, NULL, '${EMPTY_PROGRESS}') WHERE ${TO_RESTORE}`,
  );
  return Number(restore.run().changes);
}

/** Returns the positions in a log as `restorePositions` would leave them. */
export function trustedPositions(database: DatabaseSync, channel: string) {
  defineGarbledTest(database);
  return database.prepare(
    `SELECT reader, iif(${IS_GARBLED}, min(offset, offset_copy), offset) AS offset,
      iif(${IS_GARBLED}, NULL, beyond) AS beyond FROM positions WHERE channel = ?`,
  ).all(channel) as { reader: string; offset: Offset; beyond: string | null }[];
}

function defineGarbledTest(database: DatabaseSync): void {
  database.function(
    "saguin_is_garbled",
    { useBigIntArguments: true },
    (offset, copy, lastSeen, ranges, checksum) => {
      if (typeof checksum !== "bigint") return 0;
      const stored = Number(checksum);
      const sound = positionChecksum(Number(copy), lastSeen as bigint, `${ranges ?? ""}`);
      const isChecked = Math.floor(stored / HALF) === Math.floor(sound / HALF);
      return Number(isChecked && (Number(offset) > Number(copy) || stored !== sound));
    },
  );
}
