import type { Broker } from "../../broker/broker.ts";
import type { ShareGroup } from "../../broker/share/group.ts";
import { FirstFew } from "../../storage/first_few.ts";

/**
 * The maximum number of consumer groups that the `groups` response and each Prometheus metric list.
 * A limit is needed because clients can create any number of groups.
 */
const MOST_GROUPS = 1_000;

/**
 * The state of one consumer group (a shared subscription) in one channel of stored messages. A row
 * whose `channel` is null describes the group's messages on topics outside all channels.
 */
export interface GroupRow {
  /** The ShareName of `$share/<ShareName>/<filter>`. */
  readonly group: string;
  readonly filter: string;
  readonly channel: string | null;
  readonly ordered: boolean;
  readonly members: number;
  readonly connected: number;
  readonly position: number | null;
  readonly inflight: number | null;
  readonly lag_records: number;
  readonly lag_seconds: number;
}

export interface GroupRows {
  readonly groups: readonly GroupRow[];
  readonly total: number;
  readonly returned: number;
}

/**
 * Returns the body of the `groups` route: the shared subscription groups with their lag, longest
 * wait first.
 */
export function groups(broker: Broker): GroupRows {
  const worst = new FirstFew<GroupRow>(
    MOST_GROUPS,
    (a, b) => b.lag_seconds - a.lag_seconds || b.lag_records - a.lag_records,
  );
  let total = 0;
  for (const row of groupRows(broker)) {
    worst.add(row);
    total++;
  }
  return { groups: worst.values(), total, returned: Math.min(total, MOST_GROUPS) };
}

export function* groupRows({ groups, shares }: Broker): Iterable<GroupRow> {
  for (const { group, channel, lag } of groups.readers()) {
    yield {
      ...row(group, lag),
      channel: channel.name,
      position: lag.position,
      inflight: lag.inFlight,
    };
  }
  for (const group of shares.values()) {
    const { lag } = group;
    if (lag.records > 0 || !group.readsChannels) yield row(group, lag);
  }
}

function row({ name, filter, members }: ShareGroup, lag: ShareGroup["lag"]): GroupRow {
  return {
    group: name.split("/", 2)[1],
    filter,
    channel: null,
    ordered: members.ordered,
    members: members.all.length,
    connected: members.all.filter(({ session }) => session.outbox.connected).length,
    position: null,
    inflight: null,
    lag_records: lag.records,
    lag_seconds: lag.seconds,
  };
}
