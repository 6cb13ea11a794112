/** Finds the stored rows and figures that a configuration would take out of queries. */
import type { Configuration, IngestTableConfiguration } from "../../config/configuration.ts";
import { waitsBeside } from "../../config/edits/missing.ts";
import { quoted } from "../../config/ingest/names.ts";
import {
  type Column,
  columnsOf,
  type IngestTable,
  type Rollup,
  timeColumnOf,
} from "../../config/ingest/table.ts";
import { writeDuration } from "../../config/values/units.ts";
import { Buckets, Zone } from "../../platform/time/buckets.ts";
import type { StoredData } from "../../storage/contract/stored_data.ts";
import { parseNote } from "../../storage/notes/kind.ts";
import { EDITS_COPY } from "../../storage/notes/table_kinds.ts";
import { lacksTime, RowValues } from "../../storage/tables/column_values.ts";
import { BUCKET } from "../../storage/tables/figures.ts";
import type { RollupDefinition } from "../../storage/tables/rollup_definition.ts";
import { storedTables } from "../../storage/tables/stored_tables.ts";

/** So many rows are read at each end of a table, and as many again spread over it. */
const SAMPLED = 200;
const LONGEST_SAMPLED = 32 * 1024;

/** Retention may be this late, apart from the pause between its turns. */
export const SLACK_MS = 10_000;

export interface Loss {
  readonly table: string;
  readonly says: string;
  /** True if the cause is another default time column. */
  readonly ofTime?: boolean;
  /** True if retention deletes the rows or figures. */
  readonly deletes?: boolean;
  readonly hasNoRoute?: boolean;
}

/** Completes a warning of a deletion. The wait may have begun already, and full storage ends it. */
export function withWait(says: string, { storage }: Configuration, deletes = true): string {
  return deletes && storage.delayDeletions
    ? `${says}; after a change, the deletion waits for up to a day of running, unless storage is nearly full`
    : says;
}

export interface LossScope {
  /** False to pass over the tables without a route, which may be closed to the broker. */
  readonly withRemoved?: boolean;
  /** The names of tables to pass over. */
  readonly except?: readonly string[];
  /** The `editsMark` of the configuration. */
  readonly editsMark?: string;
}

/**
 * @param ranUntil the last time at which a broker ran. Rows that have expired since then are not
 *   lost through a change.
 */
export async function lossesOf(
  data: StoredData,
  tables: readonly IngestTableConfiguration[],
  ranUntil: () => number,
  { withRemoved = true, except, editsMark }: LossScope = {},
): Promise<Loss[]> {
  const stored = await storedTables(data, except);
  const awaited = withRemoved && stored.length > 0 ? await awaitedTables(data, editsMark) : [];
  const found = await Promise.all(stored.map(async ({ name, rollups }) => {
    const table = tables.find((each) => data.isSameName(each.name, name));
    if (table === undefined && !withRemoved) return [];
    const search = new LossSearch(data, name, rollups);
    await (table === undefined ? search.ofRemoval(awaited) : search.ofChange(table, ranUntil()));
    return search.losses;
  }));
  return found.flat();
}

/** Returns the tables that the copy of a missing file of the page has. */
async function awaitedTables(data: StoredData, mark: string | undefined): Promise<string[]> {
  if (mark === undefined) return [];
  const select =
    `SELECT payload FROM latest_values WHERE channel = '${EDITS_COPY.store}' AND topic = 'file'`;
  const [row] = await Array.fromAsync(data.rows("latest_values", select));
  const copy = row && parseNote(EDITS_COPY, { topic: "file", payload: row[0] as Uint8Array });
  return copy && waitsBeside(copy, mark) ? copy.tables : [];
}

class LossSearch {
  readonly losses: Loss[] = [];

  constructor(
    private readonly data: StoredData,
    private readonly name: string,
    private readonly rollups: ReadonlyMap<string, RollupDefinition>,
  ) {}

  async ofRemoval(awaited: readonly string[]): Promise<void> {
    const advice = awaited.some((name) => this.data.isSameName(name, this.name))
      ? "the page's file is missing, so restore that file, or press Put back on the page"
      : "keep a route to it, or drop it and its rollups with SQL";
    for (const table of [this.name, ...this.rollups.keys()]) {
      if (!await this.#has(table)) continue;
      return this.#add(
        `table ${this.name} has no route, so queries do not reach its rows and figures; ${advice}`,
        { hasNoRoute: true },
      );
    }
  }

  async ofChange(table: IngestTableConfiguration, ranUntil: number): Promise<void> {
    const from = `FROM ${quoted(this.name)}`;
    const ends = ["min(_received_at)", "max(_received_at)", "min(_id)", "max(_id)"];
    const [[row], stored, outdated] = await Promise.all([
      this.data.select(`SELECT ${ends.map((end) => `(SELECT ${end} ${from})`)}`),
      this.data.columns(this.name),
      this.data.outdatedColumns(table),
    ]);
    const [oldest, newest, firstId, lastId] = row.map((cell) => Number(cell ?? NaN));
    const lastRun = Math.min(Date.now(), Math.max(ranUntil, newest || 0)) - SLACK_MS;
    const period = table.retentionPeriodMs;
    if (period !== undefined && oldest < lastRun - 1.1 * period) {
      this.#expires(`rows of table ${this.name}`, period, oldest);
    }
    const time = newTimeColumn(table, stored);
    if (firstId > 0 && (time !== undefined || outdated.length > 0)) {
      await this.#ofColumns(table, outdated, time, [firstId, lastId]);
    }
    for (const [name, definition] of this.rollups) {
      const rollup = table.rollups?.find((each) => this.data.isSameName(each.name, name));
      if (!await this.#has(name)) continue;
      if (rollup === undefined) {
        this.#add(
          `rollup ${name} is not configured, so queries do not reach its figures; keep it ` +
            `below the rollups of table ${this.name}, or drop it with SQL`,
        );
      } else await this.#ofRollup(rollup, definition, time, lastRun);
    }
  }

  async #ofColumns(
    table: IngestTable,
    outdated: readonly string[],
    time: Column | undefined,
    [first, last]: readonly number[],
  ): Promise<void> {
    const from = `FROM ${quoted(this.name)}`;
    const spread = Array.from(
      { length: SAMPLED },
      (_, i) => first + Math.floor((last - first) * i / SAMPLED),
    );
    const ids = ["ASC", "DESC"].map((order) =>
      `SELECT * FROM (SELECT _id ${from} ORDER BY _id ${order} LIMIT ${SAMPLED}) AS ids`
    );
    const rows = await this.data.select(
      `SELECT ${["_topic", "CAST(doc AS text)", ...outdated.map(quoted)]} ${from} WHERE _id IN ` +
        `(${ids.join(" UNION ")} UNION SELECT _id ${from} WHERE _id IN (${spread})) ` +
        `AND length(CAST(doc AS text)) < ${LONGEST_SAMPLED}`,
    );
    const values = rows.map(([topic, doc]) => rowValues(`${topic}`, `${doc}`));
    const share = (count: number) => `${count} of ${rows.length} sampled rows`;
    const untimed = values.filter((row) => time && lacksTime(row, time)).length;
    if (untimed > 0) {
      this.#add(
        `queries of table ${this.name} go by the time column ${time!.name}, and leave out the ` +
          `rows that lack it (${share(untimed)}); ask with time=received_at, or correct the column`,
        { ofTime: true },
      );
    }
    for (const [i, name] of outdated.entries()) {
      const column = columnsOf(table).find((each) => each.name === name);
      const lost = values.filter((row, n) =>
        rows[n][2 + i] !== null && !(column && row.cell(column) !== null)
      );
      if (lost.length === 0) continue;
      const how = column ? "changed" : "removed";
      this.#add(
        `column ${name} of table ${this.name} is ${how}, so queries lose its values ` +
          `(in ${share(lost.length)}); they stay in doc`,
      );
    }
  }

  async #ofRollup(
    rollup: Rollup,
    stored: RollupDefinition,
    time: Column | undefined,
    lastRun: number,
  ): Promise<void> {
    const { name, retentionPeriodMs: period } = rollup;
    for (const value of stored.values.filter((each) => !rollup.values.includes(each))) {
      if (!await this.#has(name, `${quoted(`${value}_count`)} > 0`)) continue;
      this.#add(
        `rollup ${name} loses the value ${value}, so queries do not reach its figures; they stay ` +
          "in the table, and return if you add the value again",
      );
    }
    if (time !== undefined && stored.time !== time.name) {
      this.#add(
        `queries of table ${this.name} go by the time column ${time.name}, so only those with ` +
          `time=${stored.time} reach the figures of rollup ${name}`,
        { ofTime: true },
      );
    }
    if (period === undefined) return;
    const [[oldest]] = await this.data.select(`SELECT min(${BUCKET}) FROM ${quoted(name)}`);
    const buckets = new Buckets(stored.every, new Zone(stored.time_zone));
    if (Number(oldest) < buckets.start(lastRun - period)) {
      this.#expires(`figures of rollup ${name}`, period, Number(oldest));
    }
  }

  #expires(what: string, periodMs: number, oldest: number): void {
    this.#add(
      `retention_period ${writeDuration(periodMs)} deletes ${what}, which go back to ` +
        `${new Date(oldest).toISOString().slice(0, 10)}; to keep them, write a longer one`,
      { deletes: true },
    );
  }

  async #has(table: string, condition = "true"): Promise<boolean> {
    const rows = await this.data.select(
      `SELECT 1 FROM ${quoted(table)} WHERE ${condition} LIMIT 1`,
    );
    return rows.length > 0;
  }

  #add(says: string, cause?: Omit<Loss, "table" | "says">): void {
    this.losses.push({ table: this.name, says, ...cause });
  }
}

/** Returns the default time column of queries, unless it is the first one of the stored table too. */
function newTimeColumn(table: IngestTable, stored: readonly string[]): Column | undefined {
  const times = columnsOf(table).filter(({ type }) => type === "TIMESTAMP");
  const first = stored.find((name) => times.some((column) => column.name === name));
  return first === timeColumnOf(table) ? undefined : times[0];
}

/** A document that another program has written may be no JSON, and then has no values. */
function rowValues(topic: string, doc: string): RowValues {
  try {
    return new RowValues(topic, doc);
  } catch {
    return new RowValues(topic, "{}");
  }
}
