/** Checks the extra limits that apply when the broker stores its data in PostgreSQL. */
import type { Configuration } from "../configuration.ts";
import type { Findings } from "../yaml/finding.ts";
import { quoted } from "../../platform/text/visible.ts";
import { FIXED_COLUMNS } from "../ingest/names.ts";
import { columnsOf, indexesOf, type IngestTable } from "../ingest/table.ts";
import { readUrl, serverText } from "../values/postgresql_url.ts";
import type { Block, Settings } from "../settings.ts";

/** In bytes. Both are used as index keys, and an index entry holds about 2,700 bytes. */
const LONGEST_KEYS = {
  "broker.limits.max_topic_length": 2048,
  "broker.limits.max_client_id_length": 512,
};

/** PostgreSQL allows 63 bytes, and the broker reserves 9 of them for its suffixes. */
export const LONGEST_NAME = 54;
const MOST_COLUMNS = 1600;
const MOST_INDEX_COLUMNS = 32;
const MOST_ROW_BYTES = 8_160;
/** The most that the row header and the built-in columns take. */
const FIXED_ROW_BYTES = 128;
/** The most that one value takes in a row. */
const CELL_BYTES = { TEXT: 24, INTEGER: 16, REAL: 8, TIMESTAMP: 8 };
export const SYSTEM_COLUMN = /^(tableoid|[xc]min|[xc]max|ctid)$/;
export const SYSTEM_TABLE = /^pg_/;

export function checkPostgresql(
  providers: readonly Block[],
  settings: Settings,
  findings: Findings,
): void {
  const taken = new Map<string, string>();
  for (const provider of providers) {
    const refuse = (key: string, says: string) => {
      const { place, path, text } = provider.settings.get(key)!;
      findings.add(place, path, says, text);
    };
    if (provider.text("type") === "sqlite" && provider.text("acknowledge") === "replicated") {
      refuse(
        "acknowledge",
        "needs a provider of type postgresql; remove the key, or write committed",
      );
    }
    const url = readUrl(String(provider.value("url")));
    if (typeof url === "string" || provider.refused("schema")) continue;
    if (url.password !== undefined && provider.settings.has("password_file")) {
      refuse("password_file", "stands beside a password in url; write one of them");
    }
    const places = url.servers.map((server) =>
      `${serverText(server)} ${url.database} ${provider.text("schema")}`
    );
    const other = places.map((place) => taken.get(place)).find(Boolean);
    if (other !== undefined) {
      refuse(
        "schema",
        `is the schema of provider ${quoted(other)} too; give each provider its own`,
      );
    }
    for (const place of places) taken.set(place, provider.name);
  }
  for (const [key, most] of taken.size === 0 ? [] : Object.entries(LONGEST_KEYS)) {
    const limit = settings.at(key);
    if (limit === undefined || Number(limit.value) <= most) continue;
    findings.add(
      limit.place,
      limit.path,
      `is more than an index of PostgreSQL holds; write at most ${most}`,
      limit.text,
    );
  }
}

/** Reports the ingest table and column names that are valid in SQLite but not in PostgreSQL. */
export function checkPostgresqlNames(
  { ingest, storage }: Configuration,
  settings: Settings,
  findings: Findings,
): void {
  if (ingest === undefined || storage.providers.get(ingest.storage)?.type !== "postgresql") return;
  const tables = ingest.tables.flatMap((
    { name, rollups = [] },
  ) => [name, ...rollups.map(({ name }) => name)]);
  const columns = ingest.tables.flatMap(columnsOf).map(({ name }) => name);
  const refuse = (names: string[], says: string) => {
    for (const name of names) {
      findings.add(settings.blocks.get("ingest")!.place, "ingest.routes", says, name);
    }
  };
  refuse(
    [...tables, ...columns].filter(({ length }) => length > LONGEST_NAME),
    `is too long a name for PostgreSQL; write at most ${LONGEST_NAME} characters`,
  );
  refuse([
    ...tables.filter((name) => SYSTEM_TABLE.test(name)),
    ...columns.filter((name) => SYSTEM_COLUMN.test(name)),
  ], "is a name of PostgreSQL's own; choose another");
  const rollups = ingest.tables.flatMap(({ rollups = [] }) => rollups);
  refuse(
    rollups.filter(({ by, values }) => 2 + by.length + 9 * values.length > MOST_COLUMNS)
      .map(({ name }) => name),
    `needs more than the ${MOST_COLUMNS} columns that PostgreSQL allows, nine for each value; ` +
      "divide its values between two rollups",
  );
  refuse(
    ingest.tables.filter((table) => FIXED_COLUMNS.length + columnsOf(table).length > MOST_COLUMNS)
      .map(({ name }) => name),
    `needs more than the ${MOST_COLUMNS} columns that PostgreSQL allows; ` +
      "remove columns, because `doc` keeps every value",
  );
  refuse(
    [
      ...ingest.tables.filter((table) =>
        indexesOf(table).some(({ columns }) => columns.length > MOST_INDEX_COLUMNS)
      ),
      // The index of a rollup also has the time.
      ...rollups.filter(({ by }) => by.length + 1 > MOST_INDEX_COLUMNS),
    ].map(({ name }) => name),
    `needs an index of more than the ${MOST_INDEX_COLUMNS} columns that PostgreSQL allows; ` +
      "name fewer columns in index, unique or by",
  );
}

/** Only a warning, because rows with enough empty columns can still be stored. */
export function wideTableWarnings({ ingest, storage }: Configuration): string[] {
  if (ingest === undefined || storage.providers.get(ingest.storage)?.type !== "postgresql") {
    return [];
  }
  return ingest.tables.filter((table) => widestRow(table) > MOST_ROW_BYTES).map((table) =>
    `ingest table ${quoted(table.name)} has rows of up to ${widestRow(table)} bytes, and ` +
    `PostgreSQL refuses a row of more than ${MOST_ROW_BYTES}; remove columns, because \`doc\` ` +
    "keeps every value"
  );
}

/**
 * A text value counts with a small fixed size, because PostgreSQL stores longer texts outside the
 * page.
 */
function widestRow(table: IngestTable): number {
  const columns = columnsOf(table);
  const nullFlags = Math.ceil(columns.length / 8);
  return columns.reduce((sum, { type }) => sum + CELL_BYTES[type], FIXED_ROW_BYTES + nullFlags);
}
