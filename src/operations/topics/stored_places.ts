/** Answers `messages/stored`: which tables and channels have something of a topic, and since when. */
import { receivedMs } from "../../broker/channels/append/topic_records.ts";
import type { Channel } from "../../broker/channels/channel.ts";
import { holdsEntries } from "../../broker/channels/former/description.ts";
import type { Configuration } from "../../config/configuration.ts";
import { isSaved } from "../../config/edits/saved.ts";
import { quoted } from "../../config/ingest/names.ts";
import { columnsOf, type IngestTable, type Rollup } from "../../config/ingest/table.ts";
import { resolveTable } from "../../config/resolve/table.ts";
import { routesByTable, routesIn, type Settings } from "../../config/settings.ts";
import { Buckets, Zone } from "../../platform/time/buckets.ts";
import type { StoredData } from "../../storage/contract/stored_data.ts";
import { MOST_FILTERS } from "../../storage/index/selector.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import { oldestIn } from "../../storage/tables/stored_tables.ts";
import { DEAD_LETTER_SUFFIX, deadLetterFiltersOf } from "../../topics/dead_letter.ts";
import { matches } from "../../topics/filter.ts";
import type { OperationsCore } from "../core.ts";
import { readStored } from "./former_table.ts";
import { tableProviderOf } from "./suggestion.ts";
import { isSameField } from "./values.ts";

/** A channel whose search takes more reads is listed as unsearched. */
const MOST_READS = 20;

/** Returns the end of the topic's oldest bucket, if the rollup has one. */
async function oldestFigures(
  data: StoredData,
  table: IngestTable,
  { name, by, values, every, timeZone }: Rollup,
  topic: string,
  field: string | undefined,
): Promise<number | undefined> {
  const column = columnsOf(table).find(({ name, source }) =>
    field !== undefined && values.includes(name) && "path" in source &&
    isSameField(source.path.join("."), field)
  );
  if (field !== undefined && column === undefined) return undefined;
  const hasValue = column && `${quoted(`${column.name}_count`)} > 0`;
  const levels = columnsOf(table).flatMap(({ name, source }) =>
    "level" in source ? [[name, topic.split("/")[source.level - 1] ?? ""]] : []
  );
  const cells = [["_topic", topic], ...levels].filter(([column]) => by.includes(column));
  const start = await oldestIn(data, name, BUCKET, Object.fromEntries(cells), hasValue);
  return start === undefined ? undefined : new Buckets(every, new Zone(timeZone)).end(start);
}

/** A table keeps the rows of a route that is gone, so every table is searched. */
async function tablesWith(data: StoredData, settings: Settings, topic: string, field?: string) {
  const found = [];
  for (const [name, routes] of routesByTable(routesIn(settings))) {
    const table = resolveTable(name, routes);
    const route = routes.find((route) => matches(route.text("filter")!, topic));
    const rows = await oldestIn(data, name, "_received_at", { _topic: topic });
    let since = rows ?? Infinity;
    for (const rollup of table.rollups ?? []) {
      if (route === undefined && !rollup.by.includes("_topic")) continue;
      since = Math.min(since, await oldestFigures(data, table, rollup, topic, field) ?? Infinity);
    }
    if (route === undefined && since === Infinity) continue;
    found.push({
      table: name,
      is_saved: isSaved(settings, route ?? routes[0]),
      rows_since: rows ?? null,
      since: since === Infinity ? null : since,
    });
  }
  return found;
}

/** Returns the time of the topic's oldest message in a channel, unless that has none. */
async function oldestMessage(
  channel: Channel,
  topic: string,
): Promise<number | "unknown" | undefined> {
  if (channel.kind === "queue") return undefined;
  if (channel.kind === "latest") {
    const value = await channel.store.get(topic);
    return value && receivedMs(value.message);
  }
  const { store, name } = channel;
  const filters = name.endsWith(DEAD_LETTER_SUFFIX) ? deadLetterFiltersOf(topic) : [topic];
  for (let at = store.floor(), end = store.next(), reads = 0; at < end; reads++) {
    if (reads === MOST_READS || filters.length > MOST_FILTERS) return "unknown";
    const read = await store.readMatching(at, filters, 1, 1);
    if (!read.belowFloor && read.records.length > 0) return receivedMs(read.records[0].message);
    at = read.belowFloor ? read.floor : read.next;
  }
}

/** @param field if given, only the figures of this field count in a rollup */
export async function storedPlaces(
  broker: OperationsCore,
  settings: Settings,
  storage: Configuration["storage"],
  topic: string,
  field?: string,
) {
  const channels = [];
  const unsearched = broker.former.all.filter(holdsEntries).map(({ name }) => name);
  for (const channel of broker.channels) {
    const since = await oldestMessage(channel, topic);
    if (since === "unknown") unsearched.push(channel.name);
    else if (since !== undefined) channels.push({ channel: channel.name, since });
  }
  const database = storage.providers.get(tableProviderOf(settings));
  const tables = await readStored(database, (data) => tablesWith(data, settings, topic, field)) ??
    [];
  return { tables, channels, unsearched };
}
