/** Leaves a note of the salvage for the bridges that send to this broker. */
import { BROADCAST_LOG } from "../../contract.ts";
import { RECEIPTS, retainedText } from "../../notes/rows.ts";
import { LAST_SALVAGE, LAST_SALVAGE_TOPIC } from "../../notes/bridge_kinds.ts";
import { FIRST_OFFSET } from "../../record.ts";
import type { Losses } from "./report.ts";
import { namesOf, type Salvaging } from "./table_copy.ts";
import { columnNames, COMMON_FIELDS, messageCells } from "../../database/columns/message_fields.ts";
import { placeholders } from "../../database/columns/message_sql.ts";

/**
 * Call it when all losses are counted. The notes of progress still name the lost records, so no
 * bridge could notice the loss by itself.
 */
export function noteSalvageForBridges({ target, losses }: Salvaging, ingestTables: string[]): void {
  const { store } = LAST_SALVAGE;
  const lostRecords = hasLostRecords(losses, ingestTables);
  // The note also voids the fingerprints, which stand for what waited for sessions and bridges too.
  const lostOwn = losses.unsure.has("latest_values") ||
    losses.channels.keys().some((name) => name === BROADCAST_LOG || name.startsWith("$bridge/"));
  if (!lostRecords && !lostOwn) return;
  const taken = target
    .prepare(
      "UPDATE channels SET next = next + 1 WHERE name = ? AND next > ? RETURNING next - 1 AS n",
    )
    .get(store, FIRST_OFFSET);
  // No bridge has sent anything here.
  if (taken === undefined) return;
  const note = JSON.stringify({ id: crypto.randomUUID().slice(-12), lostRecords });
  const { changes: replaced } = target
    .prepare("DELETE FROM latest_values WHERE channel = ? AND topic = ?")
    .run(store, LAST_SALVAGE_TOPIC);
  target.prepare(
    `INSERT INTO latest_values (channel, offset, ${columnNames(COMMON_FIELDS)}) ` +
      `VALUES (?, ?, ${placeholders(COMMON_FIELDS)})`,
  ).run(store, taken.n, ...messageCells(COMMON_FIELDS, retainedText(LAST_SALVAGE_TOPIC, note)));
  losses.placeholders += 1 - Number(replaced);
  if (!lostRecords) return;
  losses.notes.push(
    "bridges that send to this broker do not send the lost records again: restore a backup " +
      "instead, which they can refill, or run seek-bridge at each of them",
  );
}

/** A receipt would keep a lost job or row from being taken again. */
export function dropDoubtfulReceipts({ target, losses }: Salvaging, ingestTables: string[]): void {
  const queues = namesOf(target, "SELECT name FROM channels WHERE kind = 'queue'");
  const hasLost = queues.some((name) => losses.channels.has(name)) ||
    ["amqp_msg", ...ingestTables].some((table) => losses.touches(table));
  if (!hasLost) return;
  const { changes } = target.prepare("DELETE FROM records WHERE channel = ?").run(RECEIPTS);
  target.prepare("UPDATE channels SET floor = next, bytes = 0 WHERE name = ?").run(RECEIPTS);
  losses.placeholders -= Number(changes);
}

/** Values do not count, because two saguins compare them at each connect. */
function hasLostRecords(losses: Losses, ingestTables: string[]): boolean {
  const isOfUser = (channel: string) => !channel.startsWith("$");
  return losses.channels.values().some(({ channel, offsets }) =>
    isOfUser(channel) && offsets.length > 0
  ) ||
    losses.unsure.has("records") && losses.withoutCounters.some(isOfUser) ||
    losses.unsure.has("queue_items") ||
    ["amqp_msg", ...ingestTables].some((table) => losses.touches(table));
}
