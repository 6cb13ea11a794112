// Reads a column of a table, with a trace for each device. Later reads ask only for the newest part.
import { sparkplugSender } from "../../src/ingest/facts/sender.ts";
import { filterOfSender } from "../../src/ingest/facts/sender_filter.ts";
import { MOST_LINES } from "../chart.ts";
import { duration, keptFor, localZone } from "../figures.ts";
import {
  type Cells,
  type DeviceAnswer,
  devicesQuery,
  invalidCell,
  isNumeric,
  isOneValue,
  noteTexts,
  type QueryAnswer,
  selected,
  type SelectedTable,
  type TableRow,
  tablesQuery,
  timeOf,
} from "../open_table.ts";
import { askInTime, type Query, state, withQuery } from "../state.ts";
import { BucketChecks } from "./bucket_checks.ts";
import { lacksStart, withMeanOverTime } from "./mean_over_time.ts";
import {
  DAY_MS,
  figureOf,
  hasBars,
  HOUR_MS,
  nearestStart,
  type PlotRange,
  type PlotSource,
  timesOf,
  type ValueKind,
  wholePeriods,
} from "./plot.ts";
import {
  barsPlan,
  changesPlan,
  cutoffOf,
  linesPlan,
  MOST_CHANGES,
  type SeriesPlan,
  spanOf,
  timeColumnOf,
} from "./series_plan.ts";
import { TableStates } from "./table_states.ts";
import { noteOnChanges } from "./topic_source.ts";
import {
  type AbsentDevice,
  guessKind,
  knownKind,
  meanOf,
  NO_STATE,
  type SourceData,
  type Trace,
  withMenuHint,
} from "./traces.ts";
import { ValueGaps } from "./value_gaps.ts";

const MOST_IN_LEGEND = 48;

/** A late row may have an older time than this, and then shows at the next read of everything. */
const OVERLAP_MS = 60_000;
const LONGEST_BETWEEN_WHOLE_READS_MS = 3_600_000;

/** The devices that have a recent value. If `isMany`, only those with a line are asked for. */
interface Devices {
  readonly known: readonly Cells[];
  readonly total: number;
  readonly isMany: boolean;
  readonly isBoolean: boolean;
  readonly hasWords: boolean;
  /** True for a single value that the user may want as a line, although its texts are read. */
  readonly mayBeNumber: boolean;
}

interface Answered {
  readonly kind: ValueKind;
  readonly plan: SeriesPlan;
  readonly query: Query;
  readonly answer: QueryAnswer;
}

export interface TableData extends SourceData {
  /** Reads what is new, or returns undefined if it is time to read everything again. */
  readonly update?: () => Promise<TableData> | undefined;
}

/** Returns the names of the lines that the user has chosen, or else the first ones. */
export function shownLines({ line: chosen = [] }: PlotSource, names: readonly string[]): string[] {
  const known = names.filter((name) => chosen.includes(name));
  return (known.length > 0 || chosen.join() === "" && chosen.length > 0 ? known : names)
    .slice(0, MOST_LINES);
}

/** Returns a function that names the line of a row. It leaves out what all of `rows` share. */
function namer(by: readonly string[], rows: readonly Cells[]): (row: Cells) => string {
  const partsOf = (row: Cells) =>
    by.flatMap((name) => name === "_topic" ? String(row[name]).split("/") : row[name] ?? "–");
  const [first = [], ...rest] = rows.map(partsOf);
  const isShared = first.map((part, i) => rest.every((other) => other[i] === part));
  return (row) => {
    const parts = partsOf(row);
    const own = parts.filter((part, i) => !isShared[i] || part !== first[i]);
    return (own.length > 0 ? own : parts).join("/") || "all rows";
  };
}

/** Returns the conditions that leave out most of the rows of other devices than these. */
function conditionsFor(by: readonly string[], devices: readonly Cells[]): Query {
  return Object.fromEntries(
    by.filter((name) => devices.every((row) => row[name] !== null))
      .map((name) => [`${name}.eq`, [...new Set(devices.map((row) => String(row[name])))]]),
  );
}

/** A birth repeats a value that may have been counted, so bars are made of data alone. */
function senderQuery(kind: ValueKind, { by }: SeriesPlan, topic: string | undefined): Query {
  if (hasBars(kind)) return { topic: topic && (sparkplugSender(topic)?.topicOf("DATA") ?? topic) };
  return {
    topic: topic && filterOfSender(topic),
    by: by.map((name) => name === "_topic" ? "_sender" : name).join(),
  };
}

/** Among several topics of single values, each is plotted only from the column that suits it. */
function hasBothKinds(table: SelectedTable): boolean {
  return table.single !== undefined && !isOneValue(table);
}

function devicesWith(table: SelectedTable, field: string): string {
  const _own = hasBothKinds(table) ? 1 : undefined;
  // A device whose probe has failed keeps its line.
  const wanted = { has: field, _own, _invalid: 1 };
  return devicesQuery(table, { ...table.selection, ...wanted, limit: MOST_IN_LEGEND });
}

function firstTimeOf(rows: readonly Cells[]): number {
  return rows.reduce((least, row) => Math.min(least, timeOf(row)), Infinity);
}

class ColumnReader {
  readonly #began = state.me.now_ms;
  readonly #stopwatch = performance.now();
  #checks: BucketChecks | undefined;
  #states: TableStates | undefined;
  #gaps: ValueGaps | undefined;

  constructor(
    private readonly source: PlotSource,
    private readonly range: PlotRange,
    private readonly table: SelectedTable,
    private readonly devices: Devices,
    private readonly isText: boolean,
  ) {}

  async read(): Promise<TableData> {
    const { source, table, range } = this;
    let kind = this.isText ? "state" : knownKind(source) ??
      (this.devices.isBoolean || this.devices.hasWords ? "state" : undefined);
    let first = -Infinity;
    let readings = Infinity;
    let done: Answered | undefined;
    // Each answer shows when the values begin and how many they are, which may allow a finer plan.
    for (let tries = 0; tries < 6; tries++) {
      const plan: SeriesPlan = kind === "state"
        ? changesPlan(table, range)
        : hasBars(kind)
        ? barsPlan(table, source, range, first, kind === "counter")
        : linesPlan(table, source, range, first, readings);
      if (plan.id === done?.plan.id) break;
      done = await this.#ask(kind ?? "measurement", plan);
      const { rows } = done.answer;
      const devices = this.#traces(done).map(({ points }) => points);
      const guess: ValueKind = kind ?? guessKind(source, devices, !!table.single);
      if (guess !== "measurement") kind = guess;
      if (rows.length > 0) first = firstTimeOf(rows);
      readings = devices.flat().reduce((sum, { count }) => sum + count, 0);
    }
    if (done!.kind === "state") await this.#readStates(done!);
    return this.#dataOf(done!, this.#began, firstTimeOf(done!.answer.rows));
  }

  async #readStates({ plan, answer }: Answered): Promise<void> {
    const { source, table, devices: { known, isBoolean } } = this;
    const stateOf = (cell: Cells[string]) =>
      cell === null ? NO_STATE : String(isBoolean ? cell === 1 : cell);
    this.#states = new TableStates(this.range, namer(plan.by, known), source.field, stateOf);
    await this.#states.begin(answer.rows, devicesWith(table, source.field));
    if (timeColumnOf(table, source)) this.#states.allowForClocks(known);
  }

  async #ask(kind: ValueKind, plan: SeriesPlan): Promise<Answered> {
    const { source, table: { selection }, devices: { known, total, isMany } } = this;
    const nameOf = namer(plan.by, known);
    const lines = shownLines(source, [...new Set(known.map(nameOf))]);
    // The state before the range would be searched in all rows of a device that never has one.
    const isNarrowed = hasBothKinds(this.table) && known.length < total ||
      known.length > 0 && (kind === "state" ? known.length < total : isMany);
    const wanted = kind === "state" ? known : known.filter((row) => lines.includes(nameOf(row)));
    const query = {
      ...isNarrowed && conditionsFor(plan.by, wanted),
      ...Object.fromEntries(Object.entries(selection).filter(([, value]) => value !== undefined)),
      ...plan.query,
      time: source.time,
      by: plan.by.join(),
      ...this.table.bySender && senderQuery(kind, plan, selection.topic),
      values: source.field,
    };
    const answer = isNarrowed && wanted.length === 0
      ? { source: "", rows: [] }
      : await askInTime<QueryAnswer>(withQuery(plan.route, query));
    return { kind, plan, query, answer };
  }

  async #update(done: Answered, askedAt: number, first: number): Promise<TableData> {
    const { kind, plan, query, answer } = done;
    const now = state.me.now_ms;
    const edge = askedAt - OVERLAP_MS;
    // Only the time of a row is known to be the start of a bucket.
    const from = kind === "state" ? edge : answer.rows.map(timeOf).filter((at) => at <= edge)
      .reduce((a, b) => Math.max(a, b), first);
    if (from >= Number(this.range.to)) return this.#dataOf(done, now, first);
    const newest = await askInTime<QueryAnswer>(withQuery(plan.route, { ...query, from }));
    this.#states?.update(newest.rows, from);
    const rows = [
      ...answer.rows.filter((row) => timeOf(row) < from),
      ...newest.rows.filter((row) => timeOf(row) >= from),
    ];
    const guesses = answer.notes_on?.guesses?.length
      ? answer.notes_on.guesses
      : newest.notes_on?.guesses;
    const estimate = answer.notes_on?.estimate ?? newest.notes_on?.estimate;
    const notes_on = { ...answer.notes_on, guesses, estimate };
    return this.#dataOf({ ...done, answer: { ...answer, rows, notes_on } }, now, first);
  }

  /** Returns true if the range begins after what retention has deleted, or a rollup's values do. */
  #isComplete({ plan: { per, hasRollup }, answer }: Answered, cutoff: number): boolean {
    const [from] = timesOf(per ? wholePeriods(per, this.range) : this.range);
    const [first, second = first] = [...new Set(answer.rows.map(timeOf))].sort((a, b) => a - b);
    return from >= cutoff || hasRollup && first - (second - first) > cutoff;
  }

  #traces({ kind, plan: { by, ms, per = "day" }, answer }: Answered): Trace[] {
    const { source: { field }, table: { selection, bySender }, devices: { known } } = this;
    const rows = answer.rows.filter((row) => !isBirth(row, selection));
    const shown = kind === "counter" ? figureOf(this.source) : kind === "sum" ? "sum" : "held";
    const isOfReadings = kind === "measurement" && this.#mixesDevices(by);
    const pointOf = (row: Cells) => {
      const [count, sum, min, max, last, value] = ["count", "sum", "min", "max", "last", shown]
        .map((figure) => row[`${field}_${figure}`] as number);
      const start = timeOf(row);
      const at = ms < DAY_MS ? start : nearestStart(per, start);
      const first = row[`${field}_first`] as number | undefined;
      const point = { at, start, count, sum, min, max, first, last, value };
      if (kind !== "measurement") return point;
      const [firstAt, lastAt] = [row[`${field}_first_at`], row[`${field}_last_at`]] as number[];
      return {
        ...point,
        firstAt,
        lastAt,
        value: isOfReadings ? sum / count : value ?? sum / count,
      };
    };
    return [...Map.groupBy(rows, namer(by, known))].map(([name, own]) => ({
      name,
      points: kind === "state"
        ? []
        : own.map(pointOf).filter(({ count, value }) => count > 0 || value > 0),
      ...this.#states?.of(name) ?? { changes: [] },
      rows: {
        ...Object.fromEntries(
          by.map((name) => [name === "_topic" ? "topic" : `${name}.eq`, own[0][name] ?? undefined]),
        ),
        ...selection.topic && !/[+#]/.test(selection.topic) && !(bySender && own[0]._topic) &&
          { topic: selection.topic },
      },
      birthTopic: bySender ? sparkplugSender(String(own[0]._topic))?.topicOf("BIRTH") : undefined,
    })).filter(({ points, changes }) => points.length + changes.length > 0);
  }

  /** The readings of several devices in one line have no mean over time. */
  #mixesDevices(by: readonly string[]): boolean {
    const { table, source, devices: { known } } = this;
    const { items: usual } = selected(table, { ...source, by: undefined });
    return usual.some((name) => !table.items.includes(name)) ||
      new Set(known.map(namer(by, known))).size < known.length;
  }

  async #withMeans({ plan, answer }: Answered, traces: Trace[], now: number): Promise<Trace[]> {
    const { ms: bucketMs, by, hasRollup } = plan;
    if (this.#mixesDevices(by)) return traces;
    const span = spanOf(plan, now);
    const { from } = span;
    const hasRows = from > cutoffOf(this.table);
    const looksBack = Number.isFinite(from) && (hasRows || hasRollup) &&
      traces.some((trace) => lacksStart(trace, span, bucketMs));
    const before = looksBack
      ? await this.#checks!.readingsBefore(from, hasRows, namer(by, this.devices.known))
      : undefined;
    const isEstimate = answer.notes_on?.estimate !== undefined;
    return traces.map((trace) =>
      withMeanOverTime(trace, span, { bucketMs, before: before?.get(trace.name), isEstimate })
    );
  }

  #absent({ by }: SeriesPlan, traces: readonly Trace[]): AbsentDevice[] {
    const { source: { line, field }, devices: { known } } = this;
    const [from] = timesOf(this.range);
    return [...Map.groupBy(known, namer(by, known))].map(([name, rows]) => ({
      name,
      lastAt: Math.max(...rows.map(timeOf)),
      last: rows.length === 1 ? rows[0][field] : undefined,
      isStale: rows.every(({ _silent, _dead }) => _silent === 1 || _dead === 1),
    })).filter(({ name, lastAt }) =>
      lastAt < from && (line?.includes(name) ?? true) && !traces.some((each) => each.name === name)
    );
  }

  async #dataOf(done: Answered, askedAt: number, first: number): Promise<TableData> {
    const { kind, plan, answer } = done;
    const { source: { field }, table, devices: { known, total, isMany, mayBeNumber } } = this;
    const isText = this.isText && !mayBeNumber;
    const checks = this.#checks ??= new BucketChecks(
      plan,
      done.query,
      field,
      (answer) => this.#traces({ ...done, answer }),
    );
    let traces: Trace[] = [];
    for (const trace of this.#traces(done)) {
      if (kind === "measurement") traces.push(await checks.withPeaks(trace));
      else traces.push(kind === "counter" ? await checks.withGaps(trace) : trace);
    }
    if (kind === "measurement" && table.single && traces.length === 1 && traces[0].rows?.topic) {
      this.#gaps ??= new ValueGaps(table, this.range);
      traces[0] = await this.#gaps.addedTo(traces[0], askedAt);
    }
    if (kind === "measurement") traces = await this.#withMeans(done, traces, askedAt);
    const absent = this.#absent(plan, traces);
    // Other devices must not take the place of a chosen one that is silent.
    const named = [...traces, ...this.source.line && kind !== "state" ? absent : []];
    const names = isMany && kind !== "state" && known.length > 0
      ? [...new Set(known.map(namer(plan.by, known)))]
      : named.map(({ name }) => name).slice(0, MOST_IN_LEGEND);
    const rollup = table.rollups.find(({ table }) => table === answer.source);
    const cutoff = Math.min(cutoffOf(table), cutoffOf(rollup ?? table));
    const { increase = [], guesses = [], retention = [], estimate = [] } = answer.notes_on ?? {};
    const harmless = [...increase, ...estimate, ...this.#isComplete(done, cutoff) ? retention : []];
    const notes = noteTexts(answer).filter((note) => ![...harmless, ...guesses].includes(note));
    notes.push(...guesses.map(withMenuHint));
    if (this.#states && this.#states.mostRuns >= MOST_CHANGES) {
      notes.push(noteOnChanges(MOST_CHANGES));
    }
    if (names.length === MOST_IN_LEGEND && total > MOST_IN_LEGEND) {
      notes.push(`Only ${MOST_IN_LEGEND} devices are listed. Enter a topic filter to find others.`);
    }
    const kept = retention.length > 0 ? `, which keeps ${keptFor(rollup?.retention ?? null)}` : "";
    const origin = rollup ? `, from the rollup ${rollup.table}${kept}` : "";
    const zone = plan.query.time_zone === localZone || plan.ms <= HOUR_MS && !plan.per
      ? ""
      : ` in the time zone ${plan.query.time_zone}`;
    // The picture of a short span soon needs other buckets, and is quick to read.
    const wholeAt = this.#began +
      Math.min(LONGEST_BETWEEN_WHOLE_READS_MS, (this.#began - first) / 20);
    return {
      ...{ kind, field, traces, names, absent, isText, notes, bucketMs: plan.ms, per: plan.per },
      devices: { route: devicesWith(table, field), nameOf: namer(plan.by, known) },
      timeColumn: timeColumnOf(table, this.source),
      isSingle: table.single !== undefined,
      empty: `The table has no ${table.single ? field : `value of ${field}`} in this range.`,
      about: {
        measurement: `Each point is the mean of ${duration(plan.ms / 1_000)}${zone}${origin}.` + {
          exact: "",
          estimate: " Some means over time are an estimate.",
          readings: " A line of several devices has the mean of readings.",
        }[meanOf(traces)],
        counter: [`Each bar is the use of one ${plan.per}${zone}${kept && origin}.`, ...increase]
          .join(" "),
        sum: `Each bar is the sum of one ${plan.per}${zone}${origin}.`,
        state: "",
      }[kind],
      // An empty range is read whole each time, so a slow one must rest for long.
      restMs: 3_000 +
        (traces.length === 0
          ? 20 * (performance.now() - this.#stopwatch)
          : Math.min(27_000, plan.ms / 30)),
      update: () => state.me.now_ms < wholeAt ? this.#update(done, askedAt, first) : undefined,
    };
  }
}

/** Returns true for a Sparkplug birth that was not joined to its sender, and would be a second line. */
function isBirth({ _topic: topic }: Cells, { topic: chosen }: SelectedTable["selection"]): boolean {
  return topic !== chosen && /^spBv1\.0\/[^/]*\/[ND]BIRTH\//.test(String(topic));
}

export async function fromColumn(source: PlotSource, range: PlotRange): Promise<TableData> {
  const { table: name = "" } = source;
  const tables = await askInTime<{ rows: TableRow[] }>(tablesQuery(name));
  const found = tables.rows.find((row) => row.table === name);
  if (found === undefined) throw new Error(`There is no table ${name}.`);
  const table = selected(found, source);
  const single = isOneValue(table) ? table.single : undefined;
  const field = source.kind && single?.[source.kind === "state" ? "text" : "number"] ||
    source.field;
  const column = table.columns.find(({ name }) => name === field);
  if (!column && table.columns.some(({ level }) => !level)) {
    throw new Error(`The table ${name} has no column ${field}.`);
  }
  const answer = await askInTime<DeviceAnswer>(devicesWith(table, field));
  const { rows, total, booleans, row_marks: marks } = answer;
  const known = rows.filter((row) => !isBirth(row, table.selection));
  const isMany = known.length > MOST_LINES || total > MOST_IN_LEGEND;
  const isText = column?.type === "TEXT";
  const hasWords = known.length > 0 &&
    !known.some((row) => isNumeric(row[field] ?? invalidCell(answer, row, field) ?? null));
  const isBoolean = !isText && !hasWords && booleans.includes(field);
  const mayBeNumber = single !== undefined &&
    (marks.at(0)?.kind !== "text" || rows[0][single.number] !== null);
  const devices = { known, total, isMany, isBoolean, hasWords, mayBeNumber };
  return await new ColumnReader({ ...source, field }, range, table, devices, isText).read();
}
