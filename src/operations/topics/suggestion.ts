/** Suggests the ingest route that keeps the history of a topic and its siblings in a table. */
import { Document, isCollection, isScalar, visit } from "yaml";
import { isSaved } from "../../config/edits/saved.ts";
import { columnName } from "../../config/ingest/names.ts";
import { NO_FILE } from "../../config/defaults/overrides.ts";
import { routesIn, type Settings } from "../../config/settings.ts";
import type { ReceivedPayload } from "./payload_layout.ts";
import type { Siblings } from "./siblings.ts";
import {
  numbered,
  suggestColumns,
  type SuggestedColumns,
  type WantedField,
} from "./suggested_columns.ts";
import { tableName } from "./table_name.ts";

export const ROW_DAYS = 30;
export const ROLLUP_DAYS = 400;
export const WAIT_SECONDS = 30;
export const DAY_MS = 86_400_000;

/** The column for the topic level that names the device. */
const DEVICE = "device";

/** The bytes of a row and its index entries in SQLite, besides its payload and topic. */
export const ROW_BYTES = 90;
/** The same for a row of a rollup, and for the nine figures of a value, present or absent. */
export const BUCKET_BYTES = 60;
export const VALUE_BYTES = 45;
const ABSENT_VALUE_BYTES = 9;
/** Pages of a database are not full. */
export const SLACK = 1.2;

export interface TopicTraffic {
  readonly topic: string;
  /** The size of the last payload. */
  readonly bytes: number;
  readonly perSecond: number;
}

/** Returns a retention of at least `periodMs` that deletes no row of this age. */
export function periodCovering(periodMs: number, ageMs = 0): number {
  return ageMs + DAY_MS <= periodMs ? periodMs : DAY_MS * (Math.ceil(ageMs / DAY_MS) + 1);
}

/** Estimates the size of the table and of its rollup when both have reached their retention. */
export function diskUse(
  { rowsOf, items, devices, values, time }: SuggestedColumns,
  samples: readonly ReceivedPayload[],
  traffic: readonly TopicTraffic[],
) {
  const rows = samples.map(rowsOf);
  const documents = rows.flat();
  const perMessage = Math.max(1, documents.length / samples.length || 1);
  const numbers = (document: unknown) =>
    JSON.stringify(document).match(/[:[,]"?(-?\d|true|false)/g)?.length ?? 0;
  const present = Math.min(
    values.length,
    documents.reduce((sum: number, each) => sum + numbers(each), 0) / documents.length || 0,
  );
  const figures = present * VALUE_BYTES + (values.length - present) * ABSENT_VALUE_BYTES;
  const topicCopies = time === undefined && items.length === 0 ? 2 : 3;
  let messages = 0;
  let table = 0;
  let rollup = 0;
  for (const { topic, bytes, perSecond } of traffic) {
    const perDay = 86_400 * perSecond;
    messages += perDay;
    table += ROW_DAYS * perDay * (bytes + perMessage * (ROW_BYTES + topicCopies * topic.length));
    rollup += ROLLUP_DAYS * Math.min(24, perDay) *
      (items.length > 0 ? Math.max(perMessage, devices) : 1) *
      (BUCKET_BYTES + topic.length + figures);
  }
  return {
    messages_per_day: Math.round(messages),
    table_bytes: Math.round(SLACK * table),
    rollup_bytes: values.length === 0 ? 0 : Math.round(SLACK * rollup),
  };
}

/** Chooses a provider if the default one has no tables. `isNew` says that the user must add it. */
export function databaseOf(settings: Settings): { name: string; isNew: boolean } | undefined {
  const storage = settings.block("broker").block("storage");
  const providers = storage.list("providers");
  const databases = providers.filter((each) => each.text("type") !== "memory")
    .map(({ name }) => name);
  if (settings.blocks.has("ingest") || databases.includes(storage.text("default")!)) return;
  const unused = numbered("tables", (name) => providers.some((each) => each.name === name));
  return { name: databases[0] ?? unused, isNew: databases.length === 0 };
}

/** Returns the name of the provider that would store the suggested table. */
export function tableProviderOf(settings: Settings): string {
  return databaseOf(settings)?.name ??
    (settings.at("ingest.storage") ?? settings.at("broker.storage.default"))!.text;
}

function yamlOf(configuration: object): string {
  const document = new Document(configuration, { aliasDuplicateObjects: false });
  visit(document, {
    Pair(_, { key, value }, path) {
      if (!isCollection(value) || !isScalar(key)) return;
      // A route's own keys are at depth 4. Of their values, only columns and rollups take more lines.
      const depth = path.filter(isCollection).length;
      value.flow = depth > 4 || depth === 4 && key.value !== "columns" && key.value !== "rollups";
    },
  });
  // The page indents the lines anew, so a topic with a line break must stay on one line.
  visit(document, {
    Scalar(_, scalar) {
      if (/\p{Cc}/u.test(String(scalar.value))) scalar.type = "QUOTE_DOUBLE";
    },
  });
  return document.toString({
    lineWidth: 0,
    flowCollectionPadding: false,
    doubleQuotedAsJSON: true,
  });
}

/**
 * @param samples payloads of the siblings, beginning with the newest of the topic itself
 * @param stored the names in the database, which keeps a table that has left the configuration
 * @param isRetained true if the topic has a retained QoS 0 message
 * @param by the paths that tell devices apart, if the user has chosen them
 * @param field one that gets a column however many there are
 */
export function suggestRoute(
  siblings: Siblings,
  samples: readonly ReceivedPayload[],
  traffic: readonly TopicTraffic[],
  settings: Settings,
  stored: readonly string[],
  isRetained = false,
  by?: readonly string[],
  field?: WantedField,
) {
  const { filter } = siblings;
  const levels = filter.split("/");
  const isOneLevel = levels.filter((level) => level === "+" || level === "#").join() === "+";
  const found = suggestColumns(filter, samples, isOneLevel ? [DEVICE] : [], by, field);
  const { keys, columns, time, items, values, quality } = found;
  const table = tableName(siblings.name?.split("/") ?? levels, stored);
  const index = ["_topic", ...items.slice(0, 1), time ?? "_received_at"].map(columnName);
  // `valid_if` spares these columns, so a reading of bad quality keeps the name of its tag.
  const unique = found.unique.length === 0 ? [] : ["_topic", ...found.unique].map(columnName);
  const route = {
    filter,
    table,
    ...keys,
    ...isOneLevel && { levels: { [DEVICE]: levels.indexOf("+") + 1 } },
    ...columns.size > 0 && { columns: Object.fromEntries(columns) },
    ...quality !== undefined && { valid_if: { q: true } },
    ...unique.length > 0 && { unique },
    // Every table has an index on the topic and the time of receipt.
    ...(time !== undefined || items.length > 0) && index.some((name, i) => name !== unique[i]) &&
      { index: [index] },
    retention_period: `${ROW_DAYS}d`,
    qos0_commit_interval: `${WAIT_SECONDS}s`,
    ...values.length > 0 && {
      rollups: [{
        table: `${table}_hourly`,
        every: "1h",
        by: [isOneLevel ? DEVICE : "_topic", ...items],
        values,
        retention_period: `${ROLLUP_DAYS}d`,
      }],
    },
  };
  return {
    ...linesToPaste(route, settings, isRetained),
    route,
    table_in: null,
    choices: [],
    by: items,
    fields: found.choosable,
    left_out: found.leftOut,
    filter,
    topics: traffic.length,
    row_days: ROW_DAYS,
    rollup_days: values.length === 0 ? 0 : ROLLUP_DAYS,
    ...diskUse(found, samples, traffic),
  };
}

/** Returns the YAML that adds `route` to the main file, and what the user must know to paste it. */
export function linesToPaste(route: object, settings: Settings, isRetained: boolean) {
  const existing = routesIn(settings)
    .filter((each) => !isSaved(settings, each));
  // Routes in the file replace those of the variable, so the file has to repeat them.
  const repeated = existing.filter(({ place }) => place.file === "SAGUIN_INGEST")
    .map((each) => ({ filter: each.text("filter"), table: each.text("table") }));
  const database = databaseOf(settings);
  const [listed] = repeated.length > 0 ? [] : existing;
  const lacksKey = isRetained && !settings.at("broker.retained.qos0_commit_interval")?.written;
  // The lines are appended to a file, which can have only one key `broker`.
  const addsKey = lacksKey && listed === undefined &&
    (settings.place.file === NO_FILE || !settings.block("broker").written);
  return {
    yaml: yamlOf({
      ...addsKey && { broker: { retained: { qos0_commit_interval: `${WAIT_SECONDS}s` } } },
      ingest: { storage: database?.name, routes: [route, ...repeated] },
    }),
    retained_key: lacksKey ? { in_yaml: addsKey } : null,
    wait_seconds: WAIT_SECONDS,
    existing_routes: listed === undefined
      ? null
      : { file: listed.place.file, indent: Math.max(0, listed.place.column - 3) },
    database: database === undefined ? null : { name: database.name, is_new: database.isNew },
  };
}
