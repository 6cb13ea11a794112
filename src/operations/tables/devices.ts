/**
 * The route `ingest/<table>/devices`, which lists each device's newest values and whether it has
 * gone silent. A device may send only what has changed, so its last row is not enough.
 */
import { type Column, columnsOf } from "../../config/ingest/table.ts";
import type { QueryResult, TableQuery } from "../../ingest/queries/query.ts";
import { compareGroups } from "../../ingest/queries/tally.ts";
import { type Cell, type IngestStore, LONGEST_CELL } from "../../storage/ingest.ts";
import { RowValues } from "../../storage/tables/column_values.ts";
import { isSilence } from "../topics/measurements.ts";
import { BadParameter, readLimit, single, splitKeys } from "./parameters.ts";

const OWN_PARAMETERS = ["sort", "has", "limit"];
const PARAMETERS = ["topic", "by", "time", ...OWN_PARAMETERS];

const DEVICES = 50;

/** The most devices whose recent rows are read. The others are sorted by their last row. */
const MOST_DEVICES = 200;

/** Each device gets its share of `ROWS_OF_ALL` recent rows, within these bounds. */
const [FEWEST_ROWS, MOST_ROWS, ROWS_OF_ALL] = [20, 500, 1_500];

/** After this time, the remaining devices are listed with their last row. */
const LONGEST_MS = 3_000;

interface RecentRow {
  readonly receivedAt: number;
  readonly values: RowValues;
}

type DeviceRow = [time: number, ...cells: Cell[]];

/** Returns the parameters of the query for each device's last row. */
export function parametersOfLast(parameters: URLSearchParams): URLSearchParams {
  const by = parameters.getAll("by").flatMap(splitKeys);
  const known = [...PARAMETERS, ...by.map((name) => `${name}.eq`)];
  if ([...parameters.keys()].some((name) => !known.includes(name))) {
    throw new BadParameter(`there is no such parameter; write ${known.join(", ")}`);
  }
  const last = new URLSearchParams(parameters);
  for (const name of OWN_PARAMETERS) last.delete(name);
  last.set("by", ["_topic", ...by].join());
  return last;
}

export class DeviceList {
  /** The columns in which a recent payload has `true` or `false`. */
  readonly #booleans = new Set<string>();
  readonly #began = performance.now();
  #total = 0;
  readonly #names: readonly string[];
  readonly #columns: ReadonlyMap<string, Column>;

  constructor(
    private readonly store: IngestStore,
    private readonly query: TableQuery,
    private readonly parameters: URLSearchParams,
    private readonly now: number,
  ) {
    this.#names = ["_time", ...query.by, ...query.values];
    const columns = [...columnsOf(store.tables[query.table]), ...query.keys ?? []];
    this.#columns = new Map(columns.map((column) => [column.name, column]));
  }

  summary(): object {
    const tookMs = Math.round(performance.now() - this.#began);
    return { total: this.#total, booleans: [...this.#booleans], took_ms: tookMs };
  }

  /** @param last the last row of each device. It is disposed here. */
  async of(last: QueryResult): Promise<QueryResult> {
    let rows: DeviceRow[] = [];
    using _ = last;
    const { parameters } = this;
    const limit = readLimit(parameters, DEVICES, MOST_DEVICES);
    const [sort, has] = ["sort", "has"].map((name) => single(parameters, name));
    const [sorted, wanted] = [sort?.replace(/^-/, ""), has].map((name) => this.#placeOf(name));
    const lacks = (row: DeviceRow, place: number) => Number(row[place] === null);
    const order = (a: DeviceRow, b: DeviceRow) =>
      lacks(a, wanted) - lacks(b, wanted) || lacks(a, sorted) - lacks(b, sorted) ||
      (sort?.startsWith("-") ? -1 : 1) * compareGroups([a[sorted]], [b[sorted]]) ||
      compareGroups(a.slice(1), b.slice(1));
    const examined = Math.max(sorted, wanted) > this.query.by.length ? MOST_DEVICES : limit;
    for await (const batch of last.batches) {
      this.#total += batch.length;
      rows = [...rows, ...batch as DeviceRow[]].sort(order).slice(0, examined);
    }
    const until = performance.now() + LONGEST_MS;
    const share = Math.max(FEWEST_ROWS, Math.min(MOST_ROWS, Math.floor(ROWS_OF_ALL / rows.length)));
    for (const [topic, devices] of Map.groupBy(rows, (row) => String(row[1]))) {
      let recent: RecentRow[] = [];
      for (const each of new Set([FEWEST_ROWS, share])) {
        if (performance.now() > until) break;
        const asked = Math.min(ROWS_OF_ALL, each * devices.length);
        recent = await this.#recent(topic, asked);
        for (const row of devices) this.#fill(row, this.#own(row, recent));
        if (recent.length < asked || !devices.some((row) => row.includes(null))) break;
      }
      for (const row of devices) row.push(Number(this.#isSilent(row, this.#own(row, recent))));
    }
    const listed = rows.filter((row) => !lacks(row, wanted)).sort(order).slice(0, limit);
    const batches = ReadableStream.from([listed]);
    const columns = [...last.columns, "_silent"];
    const { source, notes } = last;
    return { source, notes, columns, batches, large: false, [Symbol.dispose]() {} };
  }

  /** Returns the position of a column in a row, or -1 for no column. */
  #placeOf(name: string | undefined): number {
    if (name === undefined || this.#names.includes(name)) return this.#names.indexOf(name!);
    throw new BadParameter(
      `sort or has names a column that the recent rows lack; write one of ${
        this.#names.join(", ")
      }`,
    );
  }

  /** Returns the rows that a topic got last, with the newest time first. */
  async #recent(topic: string, limit: number): Promise<RecentRow[]> {
    const { table, time } = this.query;
    const { rows } = await this.store.query({ table, topic, conditions: [], limit });
    const column = this.#columns.get(time);
    return rows.filter(({ isJson }) => isJson).map(({ receivedAt, doc }) => {
      const values = new RowValues(topic, doc);
      return { receivedAt, values, at: Number((column && values.cell(column)) ?? receivedAt) };
    }).sort((a, b) => b.at - a.at);
  }

  #own(row: DeviceRow, recent: readonly RecentRow[]): RecentRow[] {
    const columns = this.query.by.map((name) => this.#columns.get(name));
    return recent.filter(({ values }) =>
      columns.every((column, i) => !column || `${values.cell(column)}` === `${row[1 + i]}`)
    );
  }

  #fill(row: DeviceRow, recent: readonly RecentRow[]): void {
    const { by, values: names } = this.query;
    names.forEach((name, i) => {
      const column = this.#columns.get(name)!;
      const newest = recent.find(({ values }) => values.cell(column) !== null)?.values;
      if (newest === undefined) return;
      if (typeof newest.found(column.source) === "boolean") this.#booleans.add(name);
      const cell = newest.cell(column);
      row[1 + by.length + i] ??= typeof cell === "string" ? cell.slice(0, LONGEST_CELL) : cell;
    });
  }

  /** Goes by the times of receipt, because a device's own clock may be wrong. */
  #isSilent([time]: DeviceRow, recent: readonly RecentRow[]): boolean {
    const times = recent.map(({ receivedAt }) => receivedAt).sort((a, b) => a - b);
    return isSilence(this.now - (times.at(-1) ?? time), times);
  }
}
