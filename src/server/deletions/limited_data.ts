/** Gives one view of what retention deletes from: channels, retained messages, tables, rollups and buffers. */
import {
  bufferLimits,
  type LimitName,
  RETAINED_SUBJECT,
  type RetentionLimits,
  subjectOf,
} from "../../broker/deletions/applied_limits.ts";
import { type BoundedRoom, USEFUL_BYTES } from "../../broker/deletions/room_watch.ts";
import type {
  AppendChannelConfiguration,
  Configuration,
  IngestTableConfiguration,
} from "../../config/configuration.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import type { Rollup } from "../../config/ingest/table.ts";
import {
  adjustForClockStep,
  fromMilliseconds,
  type Nanoseconds,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import {
  bytesOfValue,
  type LatestStore,
  type Provider,
  RETAINED,
  ROW_OVERHEAD_BYTES,
  type StoreSpec,
} from "../../storage/contract.ts";
import { DOCUMENT, IMPORTED_ID, type IngestScan } from "../../storage/contract/ingest.ts";
import { diedAt } from "../../storage/jobs/death_time.ts";
import { type Message, recordSize } from "../../storage/record.ts";
import { CERTIFICATES } from "../../topics/filter.ts";

/** The last time whose nanoseconds fit the integers of a database. */
export const END_OF_TIME = 9e12;

/** Nobody needs to know by how much a deletion frees more than this. */
const ENOUGH_BYTES = USEFUL_BYTES.onForeignFill;

const WEIGHED_AT_ONCE = 1_024;

/** A rollup stores eight numbers for each of its values. */
const FIGURES_BYTES = 64;

/** In Unix milliseconds, without `to` itself. */
export interface SearchedTimes {
  readonly from?: number;
  readonly to?: number;
}

export interface DataPlace {
  readonly kind: "append" | "dead_letters" | "buffer" | "latest" | "table";
  /** The name of the store or the table. */
  readonly name: string;
}

/** Its methods that read reject with a StorageFailure if they cannot. */
export interface LimitedData {
  readonly subject: string;
  readonly provider: Provider;
  /** The limits of the file. It has a property for each that this kind of data can have. */
  readonly wanted: RetentionLimits;
  /** Only data that can yield its room has it. */
  readonly place?: DataPlace;
  /** A store that its owner opens later, and that must be opened before a read. */
  readonly unopened?: StoreSpec;
  /** Names what a limit deletes, such as "records of channel events". */
  things(limit: LimitName): string;
  /** Returns true if the newest row of the table, or of a rollup's table, is from an import. */
  isImported?(): Promise<boolean>;
  /** Returns true if something that this period deletes has its time in the span. */
  has(span: SearchedTimes, limit: LimitName): Promise<boolean>;
  /** Estimates the room of what this period deletes before `to`, up to about `ENOUGH_BYTES`. */
  bytesBefore(to: number, limit: LimitName): Promise<number>;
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
    const { name, retentionPeriodMs, deletionRetentionPeriodMs, yieldAfterMs } = channel;
    yield {
      ...ofValues(provider, name),
      subject: subjectOf("channel", name),
      wanted: { retentionPeriodMs, deletionRetentionPeriodMs, yieldAfterMs },
      place: { kind: "latest", name },
      things: (limit) =>
        `${
          limit === "deletionRetentionPeriodMs" ? "deletion markers" : "values"
        } of channel ${name}`,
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
    const data = ofTable(table, provider);
    yield data;
    for (const rollup of table.rollups ?? []) {
      yield { ...ofRollup(rollup, provider), isImported: data.isImported };
    }
  }
}

type LimitedLog =
  & RetentionLimits
  & { readonly name: string }
  & Partial<Pick<AppendChannelConfiguration, "deadLetterOf" | "maxBytes">>;

function ofLog(channel: LimitedLog, provider: Provider): LimitedData {
  const { name, deadLetterOf, retentionPeriodMs, retentionBytes, maxBytes = Infinity } = channel;
  const store = () => provider.append(name);
  const timeOf = (message: Message) =>
    toMilliseconds(adjustForClockStep(deadLetterOf ? diedAt(message) : message.timestamp));
  const timeAt = async (offset: number): Promise<number> => {
    const page = await store().readFrom(Math.max(offset, store().floor()), 1, 1);
    if (page.belowFloor) return timeAt(page.floor);
    const message = page.records.at(0)?.message;
    return message === undefined ? Infinity : timeOf(message);
  };
  return {
    subject: subjectOf("channel", name),
    provider,
    wanted: { retentionPeriodMs, retentionBytes, yieldAfterMs: channel.yieldAfterMs },
    place: { kind: deadLetterOf ? "dead_letters" : "append", name },
    things: () =>
      deadLetterOf ? `dead letters of queue ${deadLetterOf}` : `records of channel ${name}`,
    // A log is deleted from its start, so its first record decides.
    async has({ from = 0, to = Infinity }) {
      if (store().floor() === store().next()) return false;
      const first = from > 0 ? await store().firstAtOrAfter(fromMilliseconds(from)) : undefined;
      return first?.found !== false && await timeAt(first?.offset ?? 0) < to;
    },
    async bytesBefore(to) {
      let bytes = 0;
      for (let offset = store().floor(); bytes < ENOUGH_BYTES;) {
        const page = await store().readFrom(offset, WEIGHED_AT_ONCE, ENOUGH_BYTES);
        if (page.belowFloor || page.records.length === 0) break;
        for (const { message } of page.records) {
          if (timeOf(message) >= to) return bytes;
          bytes += ROW_OVERHEAD_BYTES + recordSize(message);
        }
        offset = page.records.at(-1)!.offset + 1;
      }
      return bytes;
    },
    newest: (to) => timeAt(store().next() - 1).then((at) => at < to ? at : 0),
    bytes: () => store().bytes(),
    // A channel that retention keeps below its `max_bytes` may always be close to them.
    room: ({ retentionBytes: kept = Infinity }) =>
      kept < maxBytes || maxBytes === Infinity
        ? undefined
        : { size: maxBytes, free: maxBytes - store().bytes() },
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
      place: { kind: "buffer", name },
      things: () => `unsent messages of bridge ${bridge}`,
      unopened: { channel: name, kind: "append" },
    };
  }
}

function ofValues(
  provider: Provider,
  name: string,
): Pick<LimitedData, "provider" | "has" | "bytesBefore" | "newest"> {
  const store = provider.latest(name);
  return {
    provider,
    has: async ({ from = 0, to }, limit) =>
      await newestValue(store, to, limit === "deletionRetentionPeriodMs") >= Math.max(1, from),
    async bytesBefore(to, limit) {
      const topics: string[] = [];
      await visitValues(store, to, limit === "deletionRetentionPeriodMs", (_at, topic) => {
        if (topics.length * ROW_OVERHEAD_BYTES < ENOUGH_BYTES) topics.push(topic);
      });
      let bytes = 0;
      while (topics.length > 0 && bytes < ENOUGH_BYTES) {
        const stamps = await store.stamps(topics.splice(0, WEIGHED_AT_ONCE));
        for (const stamp of stamps) bytes += stamp ? bytesOfValue(stamp) : 0;
      }
      return bytes;
    },
    newest: (to) => newestValue(store, to),
  };
}

/** Returns the latest time before `to`, or 0. */
export async function newestValue(store: LatestStore, to = END_OF_TIME, ofDeletions = false) {
  let newest = 0;
  await visitValues(store, to, ofDeletions, (at) => {
    newest = Math.max(newest, toMilliseconds(adjustForClockStep(at)));
  });
  return newest;
}

/** Visits what is older than `to`. A trim that spares all reads the times without payloads. */
export async function visitValues(
  store: LatestStore,
  to: number,
  ofDeletions: boolean,
  visit: (at: Nanoseconds, topic: string) => void,
): Promise<void> {
  if (store.size() === 0 || to <= 0) return;
  const before = fromMilliseconds(to);
  await store.trim(ofDeletions ? 0n : before, ofDeletions ? before : 0n, (_offset, at, topic) => {
    // Sparkplug certificates outlive retention.
    if (!topic.startsWith(CERTIFICATES)) visit(at, topic);
    return true;
  });
}

function ofTable(
  { name, retentionPeriodMs, yieldAfterMs, yieldAboveBytes }: IngestTableConfiguration,
  provider: Provider,
): LimitedData {
  const newestRow = async (to?: number) => {
    const store = provider.ingest();
    const table = store.tables.findIndex((each) => each.name === name);
    return (await store.query({ table, to, conditions: [], limit: 1 })).rows.at(0);
  };
  return {
    subject: subjectOf("table", name),
    provider,
    wanted: { retentionPeriodMs, yieldAfterMs, yieldAboveBytes },
    place: { kind: "table", name },
    things: () => `rows of table ${name}`,
    has: (span) => hasRows(provider, { ...span, table: name, time: "_received_at" }),
    // A row is also in the indexes of its time and its topic.
    bytesBefore: (to) =>
      weighRows(provider, { table: name, time: "_received_at", to }, 2 * ROW_OVERHEAD_BYTES, [
        DOCUMENT,
      ]),
    newest: async (to) => (await newestRow(to))?.receivedAt ?? 0,
    isImported: async () => (await newestRow())?.messageId === IMPORTED_ID,
  };
}

function ofRollup(
  { name, every, timeZone, values, retentionPeriodMs }: Rollup,
  provider: Provider,
): LimitedData {
  const rowsIn = async ({ from, to }: SearchedTimes) => {
    // A broker without tables does not load these.
    const { Buckets, Zone } = await import("../../platform/time/buckets.ts");
    const { BUCKET } = await import("../../storage/tables/figures.ts");
    const end = to && new Buckets(every, new Zone(timeZone)).start(to);
    return { table: name, time: BUCKET, from, to: end };
  };
  const rowBytes = ROW_OVERHEAD_BYTES + FIGURES_BYTES * values.length;
  return {
    subject: subjectOf("rollup", name),
    provider,
    wanted: { retentionPeriodMs },
    things: () => `figures of rollup ${name}`,
    has: async (span) => hasRows(provider, await rowsIn(span)),
    bytesBefore: async (to) => weighRows(provider, await rowsIn({ to }), rowBytes),
  };
}

type SearchedRows = SearchedTimes & Pick<IngestScan, "table" | "time">;

function scanOf(provider: Provider, where: SearchedRows, columns: readonly string[] = []) {
  const scan = { ...where, among: new Map(), conditions: [], columns, background: true };
  return provider.ingest().scan(scan);
}

async function hasRows(provider: Provider, where: SearchedRows): Promise<boolean> {
  for await (const rows of scanOf(provider, where)) if (rows.length > 0) return true;
  return false;
}

/** Counts `rowBytes` for each row, and the length of its text in `column`. */
async function weighRows(
  provider: Provider,
  where: SearchedRows,
  rowBytes: number,
  column?: [string],
): Promise<number> {
  let bytes = 0;
  for await (const rows of scanOf(provider, where, column)) {
    for (const [, , text] of rows) bytes += rowBytes + `${text ?? ""}`.length;
    if (bytes >= ENOUGH_BYTES) break;
  }
  return bytes;
}
