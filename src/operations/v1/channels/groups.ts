import type { ShareGroup } from "../../../broker/share/group.ts";
import type { GroupReader } from "../../../broker/channels/groups/reader.ts";
import { HttpError } from "../../../listeners/http/message.ts";
import { FirstFew } from "../../../platform/first_few.ts";
import type { OperationsCore } from "../../core.ts";
import type { Behind, RecordsBehind } from "../../records/behind.ts";
import { visitAll } from "../listing.ts";

/** Limits the route `groups` and each metric, because clients can create any number of groups. */
const MOST_GROUPS = 1_000;

/**
 * A group has one row for each channel that it reads. For topics that belong to no channel, it has
 * a row whose `channel` is null.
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

/** The group with the oldest unacknowledged message comes first. */
export function groups(broker: OperationsCore): GroupRows {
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

/** The page's list counts only each group's own records, and says which groups wait for a right. */
export async function listedGroups(
  broker: OperationsCore,
  counts: RecordsBehind,
): Promise<Iterable<GroupRow>> {
  const backlogs = new Map<GroupReader, Behind>();
  await visitAll(
    broker.groups.readers(),
    broker.context.clock,
    (reader) => backlogs.set(reader, counts.ofGroup(reader)),
  );
  await counts.count(backlogs.values());
  return groupRows(broker, (reader) => {
    const { records, atMost } = backlogs.get(reader) ?? counts.ofGroup(reader);
    return {
      lag_records: records,
      at_most: atMost || undefined,
      waits_for_right_at: reader.waitsForRightAt ?? null,
    };
  });
}

/** @param name `<ShareName>/<filter>` */
export function memberRows({ shares }: OperationsCore, name: string): Iterable<object> {
  const members = shares.get(`$share/${name}`)?.members.all;
  if (members === undefined) throw new HttpError(404, "there is no such group");
  return members.values().map(({ session: { clientId, user, outbox }, qos }) => ({
    client_id: clientId,
    user,
    connected: outbox.connected,
    qos,
    unacknowledged: outbox.window.size,
  }));
}

function* groupRows(
  { groups, shares }: OperationsCore,
  more?: (reader: GroupReader) => object,
): Iterable<GroupRow> {
  for (const reader of groups.readers()) {
    const { group, channel, lag } = reader;
    yield {
      ...row(group, lag),
      channel: channel.name,
      position: lag.position,
      inflight: lag.inFlight,
      ...more?.(reader),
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
