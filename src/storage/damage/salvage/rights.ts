/**
 * Finds the losses that could give somebody a right. A session or an AMQP queue is none of them: it
 * has its owner in its own row, and all that it held is removed with it.
 */
import { TOKEN_KEY_NOTES, USER_NOTES } from "../../notes/rows.ts";
import { hasTable } from "../../sqlite/workers/schema/upgrade.ts";
import { type DamagedFile, KEPT_LOG } from "./damaged_file.ts";
import type { RightAtRisk } from "./report.ts";
import { MISSING, type Salvaging } from "./table_copy.ts";

const DEFINITIONS = "saguin_amqp_definition";
const USERS = `FROM latest_values WHERE channel = '${USER_NOTES}'`;
const RESTRICTING = "('vhost', 'topic_permission')";
const RESTRICTED = '"restricted":true';

/** Call it before the counters are repaired. */
export function rightsAtRisk(salvaging: Salvaging, schemaIsWhole: boolean): RightAtRisk[] {
  const { file, target, losses } = salvaging;
  const has = (rows: string) => target.prepare(`SELECT 1 FROM ${rows}`).get() !== undefined;
  const lostRestriction = () =>
    losses.unsure.has(DEFINITIONS) ||
    has(`${MISSING} WHERE of = '${DEFINITIONS}' AND b IN ${RESTRICTING}`) ||
    has(`${DEFINITIONS} WHERE kind IN ${RESTRICTING} AND NOT json_valid(value)`) ||
    file.lostCommits && has(`${DEFINITIONS} WHERE instr(value, '${RESTRICTED}')`);
  const risks: Record<RightAtRisk, boolean> = {
    users: areUsersAtRisk(salvaging),
    amqp_permissions: mayBeInLostCommits(file, RESTRICTED) ||
      (hasTable(target, DEFINITIONS) ? lostRestriction() : !schemaIsWhole),
    token_keys: file.lostCommits && has(`latest_values WHERE channel = '${TOKEN_KEY_NOTES}'`),
  };
  return (Object.keys(risks) as RightAtRisk[]).filter((right) => risks[right]);
}

function mayBeInLostCommits(file: DamagedFile, text: string): boolean {
  return file.lostCommits &&
    ["-wal", KEPT_LOG].some((log) => file.frames(log).some((frame) => frame.includes(text)));
}

function areUsersAtRisk({ file, target, losses }: Salvaging): boolean {
  const counter = target.prepare("SELECT next FROM channels WHERE name = ?").get(USER_NOTES);
  const select = `SELECT count(*) || ' ' || total(rowid) AS users ${USERS}`;
  const kept = target.prepare(select).get()!.users;
  const neverAny = counter === undefined ? !losses.touches("channels") : counter.next === 1;
  if (file.lostCommits) {
    return counter !== undefined || !neverAny || mayBeInLostCommits(file, USER_NOTES);
  }
  if (neverAny && !target.prepare(`SELECT 1 ${USERS}`).get()) return false;
  const indexed = file.unlessUnreadable(() => file.database.prepare(select).get()!.users);
  if (indexed !== undefined) return indexed !== kept;
  return losses.unsure.has("latest_values") || losses.channels.has(USER_NOTES);
}
