/** Gives one view of what retention deletes from: channels, retained messages, tables, rollups and buffers. */
import {
  bufferLimits,
  type LimitName,
  RETAINED_SUBJECT,
  type RetentionLimits,
  subjectOf,
} from "../../broker/deletions/applied_limits.ts";
import type { BoundedRoom } from "../../broker/deletions/room_watch.ts";
import type {
  AppendChannelConfiguration,
  Configuration,
  IngestTableConfiguration,
} from "../../config/configuration.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { Rollup } from "../../config/ingest/table.ts";
import { adjustForClockStep, fromMilliseconds, toMilliseconds } from "../../platform/time/clock.ts";
import {
  type LatestStore,
  type Provider,
  RETAINED,
  type StoreSpec,
} from "../../storage/contract.ts";
import type { IngestScan } from "../../storage/contract/ingest.ts";
import { diedAt } from "../../storage/jobs/death_time.ts";
import { CERTIFICATES } from "../../topics/filter.ts";

/** The last time whose nanoseconds fit the integers of a database. */
const END_OF_TIME = 9e12;

/** In Unix milliseconds, without `to` itself. */
export interface SearchedTimes {
  readonly from?: number;
  readonly to?: number;
}

/** Its methods that read reject with a StorageFailure if they cannot. */
export interface LimitedData {
  readonly subject: string;
  readonly provider: Provider;
  /** The limits of the file. It has a property for each that this kind of data can have. */
  readonly wanted: RetentionLimits;
  /** A store that its owner opens later, and that must be opened before a read. */
  readonly unopened?: StoreSpec;
  /** Names what a limit deletes, such as "records of channel events". */
  things(limit: LimitName): string;
  /** Returns true if something that this period deletes has its time in the span. */
  has(span: SearchedTimes, limit: LimitName): Promise<boolean>;
  /** Returns the latest time before `to` at which something was stored, or 0. */
  newest?(to: number): Promise<number>;
  bytes?(): number;
  room?(applied: RetentionLimits): BoundedRoom | undefined;
}

/** The channels and tables of the configuration must be open. A queue's jobs have no retention. */
export function* limitedDataOf(
  { channels, retained, ingest, bridges, session }: Configuration,
  providers: ReadonlyMap<string, Provider>,
): Iterable<LimitedData> {
  for (const channel of channels) {
    const provider = providers.get(channel.storage)!;
    if (channel.type === "append") yield ofLog(channel, provider);
    if (channel.type !== "latest") continue;
    const { name, retentionPeriodMs, deletionRetentionPeriodMs } = channel;
    yield {
      ...ofValues(provider, name),
      subject: subjectOf("channel", name),
      wanted: { retentionPeriodMs, deletionRetentionPeriodMs },
      things: (limit) =>
        `${limit === "retentionPeriodMs" ? "values" : "deletion markers"} of channel ${name}`,
    };
  }
  yield {
    ...ofValues(providers.get(retained.storage)!, RETAINED),
    subject: RETAINED_SUBJECT,
    wanted: { retentionPeriodMs: retained.retentionPeriodMs },
    things: () => "retained messages",
  };
  for (const bridge of bridges) yield* ofBuffers(bridge, providers.get(session.storage)!);
  for (const table of ingest?.tables ?? []) {
    const provider = providers.get(ingest!.storage)!;
    yield ofTable(table, provider);
    for (const rollup of table.rollups ?? []) yield ofRollup(rollup, provider);
  }
}

type LimitedLog =
  & RetentionLimits
  & { readonly name: string }
  & Partial<Pick<AppendChannelConfiguration, "deadLetterOf" | "maxBytes">>;

function ofLog(channel: LimitedLog, provider: Provider): LimitedData {
  const { name, deadLetterOf, retentionPeriodMs, retentionBytes, maxBytes = Infinity } = channel;
  const store = () => provider.append(name);
  const timeAt = async (offset: number): Promise<number> => {
    const page = await store().readFrom(Math.max(offset, store().floor()), 1, 1);
    if (page.belowFloor) return timeAt(page.floor);
    const message = page.records.at(0)?.message;
    if (message === undefined) return Infinity;
    return toMilliseconds(adjustForClockStep(deadLetterOf ? diedAt(message) : message.timestamp));
  };
  return {
    subject: subjectOf("channel", name),
    provider,
    wanted: { retentionPeriodMs, retentionBytes },
    things: () =>
      deadLetterOf ? `dead letters of queue ${deadLetterOf}` : `records of channel ${name}`,
    // A log is deleted from its start, so its first record decides.
    async has({ from = 0, to = Infinity }) {
      if (store().floor() === store().next()) return false;
      const first = from > 0 ? await store().firstAtOrAfter(fromMilliseconds(from)) : undefined;
      return first?.found !== false && await timeAt(first?.offset ?? 0) < to;
    },
    newest: (to) => timeAt(store().next() - 1).then((at) => at < to ? at : 0),
    bytes: () => store().bytes(),
    // A channel that retention keeps below its `max_bytes` may always be close to them.
    room: ({ retentionBytes: kept = Infinity }) =>
      kept < maxBytes ? undefined : { size: maxBytes, free: maxBytes - store().bytes() },
  };
}

function* ofBuffers(
  { name: bridge, rules }: BridgeConfiguration,
  provider: Provider,
): Iterable<LimitedData> {
  const buffers = Map.groupBy(rules.flatMap(({ keep }) => keep ?? []), ({ store }) => store);
  for (const [name, sharing] of buffers) {
    yield {
      ...ofLog({ name, ...bufferLimits(sharing) }, provider),
      subject: subjectOf("buffer", name),
      things: () => `unsent messages of bridge ${bridge}`,
      unopened: { channel: name, kind: "append" },
    };
  }
}

function ofValues(
  provider: Provider,
  name: string,
): Pick<LimitedData, "provider" | "has" | "newest"> {
  const store = provider.latest(name);
  return {
    provider,
    has: async ({ from = 0, to }, limit) =>
      await newestValue(store, to, limit === "deletionRetentionPeriodMs") >= Math.max(1, from),
    newest: (to) => newestValue(store, to),
  };
}

/** Returns the latest time before `to`, or 0. A trim that spares all reads the times without payloads. */
export async function newestValue(store: LatestStore, to = END_OF_TIME, ofDeletions = false) {
  if (store.size() === 0 || to <= 0) return 0;
  const before = fromMilliseconds(to);
  let newest = 0;
  await store.trim(ofDeletions ? 0n : before, ofDeletions ? before : 0n, (_offset, at, topic) => {
    // Sparkplug certificates outlive retention.
    if (topic.startsWith(CERTIFICATES)) return true;
    newest = Math.max(newest, toMilliseconds(adjustForClockStep(at)));
    return true;
  });
  return newest;
}

function ofTable(
  { name, retentionPeriodMs }: IngestTableConfiguration,
  provider: Provider,
): LimitedData {
  return {
    subject: subjectOf("table", name),
    provider,
    wanted: { retentionPeriodMs },
    things: () => `rows of table ${name}`,
    has: (span) => hasRows(provider, { ...span, table: name, time: "_received_at" }),
    async newest(to) {
      const store = provider.ingest();
      const table = store.tables.findIndex((each) => each.name === name);
      const { rows } = await store.query({ table, to, conditions: [], limit: 1 });
      return rows.at(0)?.receivedAt ?? 0;
    },
  };
}

function ofRollup(
  { name, every, timeZone, retentionPeriodMs }: Rollup,
  provider: Provider,
): LimitedData {
  return {
    subject: subjectOf("rollup", name),
    provider,
    wanted: { retentionPeriodMs },
    things: () => `figures of rollup ${name}`,
    async has({ from, to }) {
      // A broker without tables does not load these.
      const { Buckets, Zone } = await import("../../platform/time/buckets.ts");
      const { BUCKET } = await import("../../storage/tables/figures.ts");
      const end = to && new Buckets(every, new Zone(timeZone)).start(to);
      return hasRows(provider, { table: name, time: BUCKET, from, to: end });
    },
  };
}

async function hasRows(
  provider: Provider,
  where: SearchedTimes & Pick<IngestScan, "table" | "time">,
) {
  const scan = { ...where, among: new Map(), conditions: [], columns: [], background: true };
  for await (const rows of provider.ingest().scan(scan)) if (rows.length > 0) return true;
  return false;
}
