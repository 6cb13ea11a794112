/**
 * Finds the losses that could give somebody a right. A session or an AMQP queue is none of them: it
 * has its owner in its own row, and all that it held is removed with it.
 */
import { parseUser } from "../../auth/users/store.ts";
import { TOKEN_KEY_NOTES, USER_NOTES } from "../notes.ts";
import { iterate } from "../sqlite/workers/statements.ts";
import { hasTable } from "../sqlite/workers/upgrade.ts";
import { unlessUnreadable } from "./key_ranges.ts";
import type { RightAtRisk } from "./report.ts";
import { MISSING, type Salvaging } from "./table_copy.ts";

const DEFINITIONS = "saguin_amqp_definition";
const USERS = `FROM latest_values WHERE channel = '${USER_NOTES}'`;
const GRANTING = "('vhost', 'permission', 'topic_permission')";

/** A garbled user would stop the start. */
export function removeGarbledUsers({ target, losses }: Salvaging): void {
  type Row = { topic: string; payload: Uint8Array };
  for (const row of iterate<Row>(target, `SELECT topic, payload ${USERS}`)) {
    try {
      parseUser(row, "");
    } catch {
      target.prepare(`DELETE ${USERS} AND topic = ?`).run(row.topic);
      losses.addRecords(USER_NOTES, 1);
    }
  }
}

/** Call it before the counters are repaired. */
export function rightsAtRisk(salvaging: Salvaging, schemaIsWhole: boolean): RightAtRisk[] {
  const { file, target, losses } = salvaging;
  const has = (rows: string) => target.prepare(`SELECT 1 FROM ${rows}`).get() !== undefined;
  const risks: Record<RightAtRisk, boolean> = {
    users: areUsersAtRisk(salvaging),
    amqp_permissions: !hasTable(target, DEFINITIONS) ? !schemaIsWhole : (
      losses.unsure.has(DEFINITIONS) ||
      has(`${MISSING} WHERE of = '${DEFINITIONS}' AND b IN ${GRANTING}`) ||
      has(
        `${DEFINITIONS} WHERE kind IN ${GRANTING} AND (${file.lostCommits} OR NOT json_valid(value))`,
      )
    ),
    token_keys: file.lostCommits && has(`latest_values WHERE channel = '${TOKEN_KEY_NOTES}'`),
  };
  return (Object.keys(risks) as RightAtRisk[]).filter((right) => risks[right]);
}

function areUsersAtRisk({ file, target, losses }: Salvaging): boolean {
  const counter = target.prepare("SELECT next FROM channels WHERE name = ?").get(USER_NOTES);
  const select = `SELECT count(*) || ' ' || total(rowid) AS users ${USERS}`;
  const kept = target.prepare(select).get()!.users;
  const neverAny = counter === undefined ? !losses.touches("channels") : counter.next === 1;
  if (file.lostCommits) return counter !== undefined || !neverAny;
  if (neverAny && !target.prepare(`SELECT 1 ${USERS}`).get()) return false;
  const indexed = unlessUnreadable(() => file.database.prepare(select).get()!.users);
  if (indexed !== undefined) return indexed !== kept;
  return losses.unsure.has("latest_values") || losses.channels.has(USER_NOTES);
}
