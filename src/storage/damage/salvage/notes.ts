/** Removes garbled notes, and marks the lost ones whose owners must send records again. */
import { retainedText } from "../../notes/rows.ts";
import { garbledKind, kindOfNote, SELECT_NOTES } from "../../notes/catalogue.ts";
import { LOST_NOTE } from "../../notes/kind.ts";
import { cached, iterate } from "../../sqlite/workers/connection/statements.ts";
import { WILD_OFFSET } from "./sound_rows.ts";
import { MISSING, type Salvaging } from "./table_copy.ts";
import { columnNames, COMMON_FIELDS, messageCells } from "../../database/columns/message_fields.ts";
import { placeholders } from "../../database/columns/message_sql.ts";

interface NoteKey {
  readonly channel: string;
  readonly topic: string;
}

const MISSING_VALUES = `SELECT a AS channel, b AS topic FROM ${MISSING} ` +
  "WHERE of = 'latest_values' AND a GLOB '$*' AND typeof(b) = 'text'";

const FREE_OFFSET = `SELECT coalesce(max(n), 1) FROM (
  SELECT offset + 1 AS n FROM latest_values WHERE channel = ?1
  UNION ALL SELECT next FROM channels WHERE name = ?1) WHERE n BETWEEN 1 AND ${WILD_OFFSET}`;

/** Call it before the counters are repaired. */
export function repairNotes(salvaging: Salvaging): void {
  const { target, losses } = salvaging;
  const garbled = iterate<NoteKey & { payload: Uint8Array }>(target, SELECT_NOTES)
    .filter((row) => garbledKind(row.channel, row) !== undefined)
    .map(({ channel, topic }) => ({ channel, topic })).toArray();
  for (const { channel, topic } of garbled) {
    cached(target, "DELETE FROM latest_values WHERE channel = ? AND topic = ?").run(channel, topic);
    losses.addRecords(channel, 1);
  }
  const missing = iterate<NoteKey>(target, MISSING_VALUES).toArray();
  for (const key of [...garbled, ...missing]) {
    const kind = kindOfNote(key.channel, key.topic);
    if (kind === undefined || kind.guards === "rights") continue;
    losses.notes.push(`a note in ${kind.store} is lost: ${kind.effect}`);
    if (kind.guards === "unsent") markLost(salvaging, key);
  }
}

function markLost({ target, losses }: Salvaging, { channel, topic }: NoteKey): void {
  const message = { ...retainedText(topic, ""), payload: LOST_NOTE };
  const { changes } = cached(
    target,
    `INSERT OR IGNORE INTO latest_values (channel, offset, ${columnNames(COMMON_FIELDS)}) ` +
      `VALUES (?1, (${FREE_OFFSET}), ${placeholders(COMMON_FIELDS)})`,
  ).run(channel, ...messageCells(COMMON_FIELDS, message));
  losses.placeholders += Number(changes);
}
