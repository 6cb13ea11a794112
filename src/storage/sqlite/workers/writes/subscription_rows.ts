import { optionsOf, parseSubscription } from "../../../database/columns/session_text.ts";
import type { DatabaseSync } from "node:sqlite";
import type { StoredSubscription } from "../../../contract.ts";
import { reportFailedChecksum } from "../../checksums/rows.ts";
import {
  filterPasses,
  nameOfSubscription,
  optionsWithChecksum,
} from "../../checksums/session_checksums.ts";
import { prepareAll, type Statements } from "../connection/connection.ts";

/**
 * This must be identical to the condition of the partial index `saguin_group_members`, or SQLite
 * does not use that index.
 */
const SHARED = "substr(filter, 1, 7) = '$share/'";

const SQL = {
  select: "SELECT filter, options FROM saguin_subscriptions WHERE client = ? ORDER BY place",
  put:
    "INSERT INTO saguin_subscriptions (client, filter, place, options) VALUES (?1, ?2, ?3, ?4) " +
    "ON CONFLICT DO UPDATE SET options = ?4 WHERE options <> ?4",
  drop: "DELETE FROM saguin_subscriptions WHERE client = ? AND filter = ?",
  dropAll: "DELETE FROM saguin_subscriptions WHERE client = ?",
  lastPlace: "SELECT coalesce(max(place), 0) AS place FROM saguin_subscriptions",
  groups: `SELECT filter FROM saguin_subscriptions WHERE client = ? AND ${SHARED}`,
  otherMember: "SELECT 1 FROM saguin_subscriptions INDEXED BY saguin_group_members " +
    `CROSS JOIN sessions USING (client) WHERE filter = ? AND ${SHARED} AND client <> ? AND expiry > 0 LIMIT 1`,
};

type SubscriptionRow = { filter: string; options: string };

function storedOptions(subscription: StoredSubscription): string {
  return optionsWithChecksum(subscription.filter, optionsOf(subscription));
}

/**
 * Stores the subscriptions of sessions, one row per filter, in the order in which they were first
 * subscribed.
 */
export class SubscriptionRows {
  readonly #sql: Statements<typeof SQL>;
  #place: number;

  constructor(database: DatabaseSync) {
    this.#sql = prepareAll(database, SQL);
    this.#place = this.#sql.lastPlace.get()!.place as number;
  }

  /** One that fails its checksum is left out, so that its client gets nothing it never asked for. */
  of(clientId: string): StoredSubscription[] {
    const rows = this.#sql.select.all(clientId) as SubscriptionRow[];
    const sound = rows.filter(({ filter, options }) => filterPasses(filter, options));
    if (sound.length < rows.length) reportFailedChecksum(nameOfSubscription(clientId));
    return sound.map(({ filter, options }) => parseSubscription(filter, options));
  }

  change(clientId: string, put: readonly StoredSubscription[], drop: readonly string[]): void {
    for (const filter of drop) this.#sql.drop.run(clientId, filter);
    for (const each of put) {
      this.#sql.put.run(clientId, each.filter, ++this.#place, storedOptions(each));
    }
  }

  /** Writes nothing if the subscriptions are unchanged. */
  replace(clientId: string, all: readonly StoredSubscription[]): void {
    const rows = this.#sql.select.all(clientId) as SubscriptionRow[];
    const same = rows.length === all.length &&
      rows.every(({ filter, options }, i) =>
        filter === all[i].filter &&
        (options === storedOptions(all[i]) || options === optionsOf(all[i]))
      );
    if (same) return;
    this.dropAll(clientId);
    this.change(clientId, all, []);
  }

  dropAll(clientId: string): void {
    this.#sql.dropAll.run(clientId);
  }

  /**
   * Returns the shared subscriptions in which this client's session is the only persistent member.
   */
  groupsHeldAlone(clientId: string): string[] {
    return this.#sql.groups.all(clientId).map(({ filter }) => filter as string)
      .filter((group) => this.#sql.otherMember.get(group, clientId) === undefined);
  }
}
