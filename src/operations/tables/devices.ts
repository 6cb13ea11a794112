/**
 * The route `ingest/<table>/devices`, which lists each device's newest values and whether it has
 * gone silent. A device may send only what has changed, so its last row is not enough.
 */
import type { SingleValueColumns } from "../../config/ingest/single_values.ts";
import { type Column, columnsOf, singleValuesOf } from "../../config/ingest/table.ts";
import type { TableWills } from "../../ingest/facts/known_wills.ts";
import { sparkplugSender } from "../../ingest/facts/sender.ts";
import type { QueryResult, TableQuery } from "../../ingest/queries/query.ts";
import { compareGroups } from "../../ingest/queries/tally.ts";
import { type Cell, type IngestStore, LONGEST_CELL } from "../../storage/contract/ingest.ts";
import { isSilence } from "../topics/measurements.ts";
import { ENOUGH_READINGS, StateRuns } from "../topics/state_runs.ts";
import { BadParameter, readLimit, single, splitKeys } from "./parameters.ts";
import { RecentReader, type RecentRow, type RecentRows } from "./recent_rows.ts";
import { kindOfValues, type SingleKind } from "./value_kind.ts";

const OWN_PARAMETERS = ["sort", "has", "limit", "_runs", "_own", "_invalid"];
const PARAMETERS = ["topic", "by", "time", ...OWN_PARAMETERS];

const DEVICES = 50;

/** The most devices whose recent rows are read. The others are sorted by their last row. */
const MOST_DEVICES = 200;

/** Each device gets its share of `ROWS_OF_ALL` recent rows, within these bounds. */
const FEWEST_ROWS = 20;
const MOST_ROWS = 500;
const ROWS_OF_ALL = 1_500;

/** After this time, the remaining devices are listed with their last row. */
const LONGEST_MS = 3_000;

/** After this time, no more searches begin for what a sender has changed since its birth. */
const LONGEST_SEARCHES_MS = 300;

type DeviceRow = [time: number, ...cells: Cell[]];

/** Names the columns of one device whose cells need a word of explanation. */
interface CellMarks {
  /** All recent values are `true` or `false`. */
  readonly booleans: Set<string>;
  /** The value is from the sender's birth, and older data may have changed it. */
  readonly ofBirth: Set<string>;
  /** The newest value, if it is invalid. The cell then has an older one, or none. */
  readonly invalid: Map<string, Cell>;
  /** With `_runs`, the recent states of the column `has`, and the pause that makes each unknown. */
  silentAfter?: [state: Cell, ms: number][];
  /** In a table of single values, what the recent values are, and whether the last row has none. */
  kind?: SingleKind;
  isEmpty?: boolean;
}

const shortened = (cell: Cell) => typeof cell === "string" ? cell.slice(0, LONGEST_CELL) : cell;

/** Returns a row's value for a column, even if it is invalid. */
function sentCell({ values, invalid }: RecentRow, column: Column): Cell {
  return values.cell(column) ?? invalid?.cell(column) ?? null;
}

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
  /** The columns in which any device has a value other than `true` and `false`. */
  readonly #notBoolean = new Set<string>();
  readonly #marks = new Map<DeviceRow, CellMarks>();
  #listed: readonly DeviceRow[] = [];
  #willIds: ReadonlySet<number> | undefined;
  readonly #reader: RecentReader;
  readonly #began = performance.now();
  #total = 0;
  readonly #names: readonly string[];
  readonly #columns: ReadonlyMap<string, Column>;
  readonly #single: SingleValueColumns | undefined;

  constructor(
    store: IngestStore,
    private readonly query: TableQuery,
    private readonly parameters: URLSearchParams,
    private readonly now: number,
    private readonly isSparkplug: boolean,
    private readonly wills: TableWills | undefined,
  ) {
    this.#names = ["_time", ...query.by, ...query.values];
    const columns = [...columnsOf(store.tables[query.table]), ...query.keys ?? []];
    this.#columns = new Map(columns.map((column) => [column.name, column]));
    this.#single = singleValuesOf(store.tables[query.table]);
    const time = this.#columns.get(query.time);
    this.#reader = new RecentReader(store, query.table, time, query.bySender ?? false);
  }

  summary(): object {
    const tookMs = Math.round(performance.now() - this.#began);
    const booleans = new Set(this.#marks.values().flatMap((each) => each.booleans));
    return {
      total: this.#total,
      booleans: [...booleans.difference(this.#notBoolean)],
      row_marks: this.#listed.map((row) => this.#marksOf(row))
        .map(({ booleans, ofBirth, invalid, silentAfter, kind, isEmpty }) => ({
          booleans: [...booleans],
          of_birth: [...ofBirth],
          invalid: invalid.size > 0 ? Object.fromEntries(invalid) : undefined,
          silent_after_ms: silentAfter,
          kind,
          is_empty: isEmpty,
        })),
      took_ms: tookMs,
    };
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
    const isOwnOnly = this.#single !== undefined && has !== undefined && parameters.has("_own");
    const hasInvalid = (row: DeviceRow) =>
      parameters.has("_invalid") && this.#marks.get(row)?.invalid.has(has ?? "");
    const isUnwanted = (row: DeviceRow) =>
      isOwnOnly ? Number(this.#ownColumn(row) !== has) : hasInvalid(row) ? 0 : lacks(row, wanted);
    // A topic whose last row has no value may be of the wanted kind, so it precedes the others.
    // A device with only invalid values also ranks between, since it may have no line at all.
    const rank = (row: DeviceRow) =>
      (isOwnOnly && !this.#ownColumn(row)) || (hasInvalid(row) && lacks(row, wanted))
        ? 0.5
        : isUnwanted(row);
    const order = (a: DeviceRow, b: DeviceRow) =>
      rank(a) - rank(b) || lacks(a, sorted) - lacks(b, sorted) ||
      (sort?.startsWith("-") ? -1 : 1) * compareGroups([a[sorted]], [b[sorted]]) ||
      compareGroups(a.slice(1), b.slice(1));
    const examined = Math.max(sorted, wanted) > this.query.by.length ? MOST_DEVICES : limit;
    for await (const batch of last.batches) {
      this.#total += batch.length;
      for (const row of batch) this.#noteNumbers(row);
      rows = [...rows, ...batch as DeviceRow[]].sort(order).slice(0, examined);
    }
    await this.#complete(rows);
    this.#listed = rows.filter((row) => !isUnwanted(row)).sort(order).slice(0, limit);
    if (has !== undefined && parameters.has("_runs")) await this.#noteRepeats(has);
    const batches = ReadableStream.from([this.#listed]);
    const columns = [...last.columns, "_silent", ...this.query.bySender ? ["_dead"] : []];
    const { source, notes } = last;
    return { source, notes, columns, batches, large: false, [Symbol.dispose]() {} };
  }

  /** Returns the column that suits a topic of single values. Until more are read, its last row decides. */
  #ownColumn(row: DeviceRow): string | undefined {
    const single = this.#single!;
    const kind = this.#marks.get(row)?.kind ?? kindOfValues([row[this.#placeOf(single.text)]]);
    return kind && single[kind];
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

  /** A device that is not listed, or whose rows are not read, may show that a column has numbers. */
  #noteNumbers(row: readonly Cell[]): void {
    const { by, values } = this.query;
    values.forEach((name, i) => {
      const cell = row[1 + by.length + i];
      if (typeof cell === "number" && cell !== 0 && cell !== 1) this.#notBoolean.add(name);
    });
  }

  /** Fills the gaps in the devices' last rows, and adds whether they are silent or dead. */
  async #complete(rows: readonly DeviceRow[]): Promise<void> {
    const until = performance.now() + LONGEST_MS;
    const share = Math.max(FEWEST_ROWS, Math.min(MOST_ROWS, Math.floor(ROWS_OF_ALL / rows.length)));
    const births = new Map<DeviceRow, RecentRow[]>();
    for (const [topic, devices] of Map.groupBy(rows, (row) => String(row[1]))) {
      let recent: RecentRows | undefined;
      for (const each of new Set([FEWEST_ROWS, share])) {
        if (performance.now() > until) break;
        recent = await this.#reader.of(topic, Math.min(ROWS_OF_ALL, each * devices.length));
        for (const row of devices) this.#fill(row, this.#own(row, recent.rows));
        if (recent.isAll || !devices.some((row) => row.includes(null))) break;
      }
      for (const row of devices) {
        births.set(row, this.#own(row, recent?.distantBirth ?? []));
        row.push(Number(this.#isSilent(row, recent)));
        if (!this.query.bySender) continue;
        // The time in a Will is from when its node connected.
        row[0] = recent?.diedAt ?? row[0];
        row.push(recent ? Number(recent.diedAt !== undefined) : null);
      }
    }
    const searchUntil = performance.now() + LONGEST_SEARCHES_MS;
    for (const [row, birth] of births) await this.#fillFromBirth(row, birth, searchUntil);
  }

  /** Finds out whether each listed device regularly repeats the state in a column. */
  async #noteRepeats(name: string): Promise<void> {
    const column = this.#columns.get(name);
    const until = performance.now() + LONGEST_MS;
    for (const [topic, devices] of Map.groupBy(this.#listed, (row) => String(row[1]))) {
      for (const each of [FEWEST_ROWS, ENOUGH_READINGS]) {
        if (column === undefined || performance.now() > until) return;
        const recent = await this.#reader.of(topic, Math.min(ROWS_OF_ALL, each * devices.length));
        let hasRepeats = false;
        for (const row of devices) {
          const runs = new StateRuns<Cell>();
          let last: Cell = null;
          for (const { at, values } of this.#own(row, recent.rows).sort((a, b) => a.at - b.at)) {
            const cell = values.cell(column);
            if (cell === null) continue;
            hasRepeats ||= cell === last;
            last = cell;
            runs.add(at, shortened(cell));
          }
          this.#marksOf(row).silentAfter = [...runs.silentAfterByState()];
        }
        if (recent.isAll || !hasRepeats) break;
      }
    }
  }

  #marksOf(row: DeviceRow): CellMarks {
    return this.#marks.getOrInsertComputed(
      row,
      () => ({ booleans: new Set(), ofBirth: new Set(), invalid: new Map() }),
    );
  }

  #own(row: DeviceRow, recent: readonly RecentRow[]): RecentRow[] {
    const columns = this.query.by.map((name) => this.#columns.get(name));
    return recent.filter(({ values }) =>
      columns.every((column, i) => !column || `${values.cell(column)}` === `${row[1 + i]}`)
    );
  }

  #fill(row: DeviceRow, recent: readonly RecentRow[]): void {
    for (const i of this.query.values.keys()) this.#fillCell(row, i, recent);
    if (recent.some(({ invalid }) => invalid)) this.#markInvalid(row, recent);
    if (this.#single === undefined || recent.length === 0) return;
    const text = this.#columns.get(this.#single.text)!;
    const marks = this.#marksOf(row);
    marks.kind = kindOfValues(recent.map((each) => sentCell(each, text)));
    marks.isEmpty = !this.#latest(recent).values.cell(text);
  }

  #markInvalid(row: DeviceRow, recent: readonly RecentRow[]): void {
    const { invalid } = this.#marksOf(row);
    for (const name of this.query.values) {
      const column = this.#columns.get(name)!;
      const having = recent.filter((each) => sentCell(each, column) !== null);
      const last = having.length > 0 ? this.#latest(having) : undefined;
      if (last?.values.cell(column) === null) invalid.set(name, shortened(sentCell(last, column)));
      else invalid.delete(name);
    }
  }

  /** @param i the place of the column among the query's values */
  #fillCell(row: DeviceRow, i: number, recent: readonly RecentRow[]): void {
    const { by, values: { [i]: name }, bySender } = this.query;
    const column = this.#columns.get(name)!;
    const place = 1 + by.length + i;
    const having = recent.filter(({ values }) => values.cell(column) !== null);
    if (having.length === 0) return;
    const cell = this.#latest(having).values.cell(column);
    // A sender's last row by time may be from before its birth.
    if (bySender) row[place] = null;
    row[place] ??= shortened(cell);
    const { booleans } = this.#marksOf(row);
    const isBoolean = (typeof row[place] !== "number" || [0, 1].includes(row[place])) &&
      having.every(({ values }) => typeof values.found(column.source) === "boolean");
    if (isBoolean) booleans.add(name);
    else {
      booleans.delete(name);
      this.#notBoolean.add(name);
    }
  }

  /** As in `last`, the row that arrived last counts if the first of `rows` did not follow a Will. */
  #latest(rows: readonly RecentRow[]): RecentRow {
    const [first] = rows;
    // The query for the last rows has found these ids.
    const willIds = this.#willIds ??= this.wills?.rowIds() ?? new Set();
    if (!rows.some(({ id }) => id >= first.id && willIds.has(id))) return first;
    return rows.reduce((last, row) => row.id > last.id ? row : last);
  }

  /** A sender reports only changes, so a value that its recent rows lack may be its birth's. */
  async #fillFromBirth(row: DeviceRow, birth: readonly RecentRow[], until: number): Promise<void> {
    const { by, values: names, keys = [] } = this.query;
    const canSearch = by.length === 1 && keys.length === 0;
    for (const [i, name] of names.entries()) {
      const column = this.#columns.get(name)!;
      const born = birth.find(({ values }) => values.cell(column) !== null);
      if (born === undefined || row[1 + by.length + i] !== null) continue;
      const change = canSearch && performance.now() < until
        ? await this.#reader.changeAfter(born, String(row[1]), column)
        : undefined;
      if (change === undefined) this.#marksOf(row).ofBirth.add(name);
      this.#fillCell(row, i, [change ?? born]);
    }
  }

  /** Goes by the times of receipt, because a device's own clock may be wrong. */
  #isSilent(row: DeviceRow, recent: RecentRows | undefined): boolean {
    // Only data is ever due, and none from a sender that is dead.
    const kind = this.isSparkplug ? sparkplugSender(String(row[1]))?.kind : undefined;
    if ((kind ?? "DATA") !== "DATA" || recent?.reports === false || recent?.diedAt) return false;
    const times = this.#own(row, recent?.rows ?? []).map(({ receivedAt }) => receivedAt)
      .sort((a, b) => a - b);
    return isSilence(this.now - (times.at(-1) ?? row[0]), times);
  }
}
