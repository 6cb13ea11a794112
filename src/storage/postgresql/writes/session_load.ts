import { BROADCAST_LOG, type SessionPage } from "../../contract.ts";
import type { LoadedSessions } from "../../database/requests/messages.ts";
import { inFlightOf, sessionOf } from "../../database/columns/row_mappers.ts";
import { parseSubscription } from "../../database/columns/session_text.ts";
import { IN_BROADCAST_LOG, NEEDS_LOG_RECORD } from "../../sessions/in_flight.ts";
import { Raised, type Rows, type Statement } from "../client/statement.ts";
import type { Plan } from "./plan.ts";

const LOG = `channel = '${BROADCAST_LOG}'`;

/**
 * `OFFSET 0` makes the planner use an index lookup, even if it has no statistics for the tables.
 */
const cursor = (columns: string) =>
  `(SELECT ${columns} FROM positions WHERE ${LOG} AND reader = 'mqtt:' || t.client OFFSET 0)`;
const noSession = (client: string) =>
  `NOT EXISTS (SELECT FROM sessions WHERE client = ${client} OFFSET 0)`;

/**
 * Before the first page is loaded, the statements delete inconsistent rows that a crash or a
 * migration left.
 * @param now the disconnect time to give to clients that were connected when the broker stopped
 * @param diskFull if true, `now` is not written to the database, because an UPDATE needs disk space
 * @param page selects the sessions to load. Without it, all sessions are loaded.
 */
export function planLoad(now: bigint, diskFull: boolean, page?: SessionPage): Plan {
  const isFirst = page?.after === undefined;
  const bounds = [page?.after ?? "", page?.most ?? null];
  const clients = "SELECT client FROM sessions WHERE client > $1 ORDER BY client LIMIT $2";
  const inPage = `client > $1 AND client <= (SELECT max(client) FROM (${clients}) page)`;
  return {
    statements: [
      ...isFirst ? repairs(now, diskFull) : [],
      [
        `SELECT client, expiry, away_since, "window", will, will_due, login, c.*
        FROM sessions t, LATERAL ${cursor('"offset", beyond')} c WHERE ${inPage} ORDER BY client`,
        ...bounds,
      ],
      [
        `SELECT client, filter, options FROM saguin_subscriptions WHERE ${inPage} ORDER BY place`,
        ...bounds,
      ],
      [
        `SELECT packet, "offset", qos, state, share_group, client FROM session_inflight
        WHERE ${inPage} ORDER BY 2, 1`,
        ...bounds,
      ],
      [`SELECT name, cursor, ARRAY(SELECT "offset" FROM share_returned WHERE share_group = name ORDER BY 1)
        FROM share_groups WHERE ${isFirst} ORDER BY name`],
    ],
    value: (results) => loaded(results.slice(-4), now),
  };
}

function repairs(now: bigint, diskFull: boolean): Statement[] {
  return [
    [`DELETE FROM sessions t WHERE NOT EXISTS ${cursor("")}`],
    [`DELETE FROM positions WHERE ${LOG} AND reader ^@ 'mqtt:' AND ${
      noSession("substr(reader, 6)")
    }`],
    [`DELETE FROM session_inflight t WHERE ${noSession("t.client")}`],
    [`DELETE FROM saguin_subscriptions t WHERE ${noSession("t.client")}`],
    ["DELETE FROM share_returned WHERE share_group NOT IN (SELECT name FROM share_groups)"],
    [
      "UPDATE sessions SET away_since = $1 WHERE away_since = 0 AND $2 = 0",
      now,
      diskFull ? 1 : 0,
    ],
    [`SELECT saguin_raise('${Raised.Refused}', format(
          'session "%s" has message %s in flight, which the broadcast log never held', client, "offset"))
        FROM session_inflight WHERE ${IN_BROADCAST_LOG}
          AND "offset" >= (SELECT next FROM channels WHERE name = '${BROADCAST_LOG}')`],
    [`DELETE FROM session_inflight t WHERE share_group IS NULL AND "offset" < ${cursor('"offset"')}
        OR ${NEEDS_LOG_RECORD} AND (SELECT 1 FROM records WHERE ${LOG} AND "offset" = t.offset) IS NULL`],
  ];
}

function loaded([sessions, subscriptions, inFlight, groups]: Rows[], now: bigint): LoadedSessions {
  const filters = Map.groupBy(subscriptions, ([client]) => client);
  const wires = Map.groupBy(inFlight, (row) => row.at(-1));
  return {
    sessions: sessions.map(([client, expiry, awaySince, ...rest]) =>
      sessionOf(
        [client, expiry, awaySince || now, ...rest],
        (filters.get(client) ?? []).map(([, filter, options]) =>
          parseSubscription(filter, options)
        ),
        (wires.get(client) ?? []).map(inFlightOf),
      )
    ),
    groups: groups.map(([name, cursor, returned]) => ({ name, cursor, returned })),
  };
}
