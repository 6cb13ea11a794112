/** Builds the payload that a device would have sent, so that the table's columns find its values. */
import {
  type Column,
  columnsOf,
  type DocumentPath,
  type IngestTable,
  timeColumnOf,
  type TimeOptions,
} from "../config/ingest/table.ts";
import { timeFormatOf } from "../config/values/time_format.ts";
import { Zone } from "../platform/time/buckets.ts";
import { numberIn } from "../storage/tables/column_values.ts";
import { MONTHS, numberRanges, timeOfNumber, timeOfText } from "../storage/tables/times.ts";
import { cited, type FileReading, type ImportFlags, type ImportRemark } from "./reading.ts";
import { tagName } from "./topics.ts";

/** A column whose value is in the payload. */
interface PayloadColumn extends Column {
  readonly source: Extract<Column["source"], { path: DocumentPath }>;
}

/** A JSON text, or the members of an object or an array. */
type JsonTree = string | Map<string | number, JsonTree>;

const MOST_NAMES = 10_000;

const BRACKETS = / *[([][^([]*[)\]]$/;

/** The usual names of a field that tells the devices on one topic apart. */
const DEVICE_NAME = /^(id|serial|mac|(device|sensor|node)_?(id|name)?|dev_?eui)$/i;

export class Documents {
  /** The columns by which queries and rollups place a row. They get the time of the reading. */
  readonly timeColumns: readonly PayloadColumn[];
  readonly valueColumns: readonly string[];
  readonly #deviceColumns: readonly PayloadColumn[];
  readonly #columns: readonly PayloadColumn[];
  readonly #byName = new Map<string, PayloadColumn | undefined>();
  readonly #timeWriters = new Map<Column, (at: number) => string>();
  /** The headings that fill no column, although their names without brackets would. */
  readonly #displaced = new Set<string>();
  /** For each column, the last field that has filled it, and the first one with brackets. */
  readonly #fillers = new Map<Column, { last: string; bracketed?: string }>();

  /**
   * @param isInflux true if the table's messages are line protocol, whose values are in `fields`
   * @param tested the keys of `valid_if`, which get their values even if they have no column
   */
  constructor(
    table: IngestTable,
    private readonly isInflux: boolean,
    private readonly remark: ImportRemark,
    private readonly chosen: NonNullable<ImportFlags["columns"]> = [],
    private readonly tested: readonly DocumentPath[] = [],
  ) {
    this.#columns = columnsOf(table).filter((each): each is PayloadColumn => "path" in each.source);
    const times = [timeColumnOf(table), ...(table.rollups ?? []).map(({ time }) => time)];
    this.timeColumns = this.#columns.filter(({ name }) => times.includes(name));
    this.valueColumns = this.#columns.map(({ name }) => name).filter((it) => !times.includes(it));
    const keys = [...table.unique ?? [], ...(table.rollups ?? []).flatMap(({ by }) => by)];
    this.#deviceColumns = this.#columns.filter(({ name }) =>
      !times.includes(name) && (keys.includes(name) || DEVICE_NAME.test(name))
    );
    for (const column of this.#columns) this.#timeWriters.set(column, timeWriter(column.source));
  }

  columnOf(field: string): PayloadColumn | undefined {
    if (!this.#byName.has(field)) {
      if (this.#byName.size === MOST_NAMES) this.#byName.clear();
      this.#byName.set(field, this.#find(field));
    }
    return this.#byName.get(field);
  }

  columnOfTag(tag: string): PayloadColumn | undefined {
    return this.columnOf(this.chosen.find(([it]) => tagName(it) === tag)?.[0] ?? tag);
  }

  /** If `Time (UTC)` gives the time and fills a column, `Time (local)` must not replace it there. */
  reserveForTime(heading: string, fields: readonly string[]): void {
    const column = this.columnOf(heading);
    if (!this.timeColumns.includes(column!)) return;
    for (const field of fields.filter((it) => bracketsOf(it) && this.columnOf(it) === column)) {
      this.#displaced.add(field);
      this.#byName.delete(field);
    }
  }

  /** Returns true if `--column` says which heading has the value at `path`. */
  #isChosen(path: DocumentPath): boolean {
    return this.chosen.some(([heading]) => `${this.columnOf(heading)?.source.path}` === `${path}`);
  }

  /** Telegraf joins the keys of a path with `_`, and calls a payload that is a bare number `value`. */
  #find(field: string): PayloadColumn | undefined {
    const [, chosen] = this.chosen.find(([heading]) => heading === field) ?? [];
    if (chosen) return this.#columns.find(({ name }) => name.toLowerCase() === chosen);
    if (this.#displaced.has(field)) return undefined;
    const columns = this.#columns.filter(({ source }) => !this.#isChosen(source.path));
    return columns.find(({ name }) => name === field) ?? looseNames(field).flatMap((wanted) => [
      ...columns.filter(({ name }) => loose(name) === wanted),
      ...columns.filter(({ source }) => loose(source.path.join("_")) === wanted),
    ])[0];
  }

  testedPathOf(name: string): DocumentPath | undefined {
    return this.tested.find((path) =>
      looseNames(name).includes(loose(path.join("_"))) && !this.#isChosen(path)
    );
  }

  pathOf(field: string, fields: FileReading["fields"]): DocumentPath {
    const own = (name: string) => this.isInflux ? ["fields", name] : [name];
    return this.columnOf(field)?.source.path ?? this.#testedPathAmong(field, fields) ??
      own(this.#isChosen(own(field)) ? `${field} (file)` : field);
  }

  /** Of `q` and `q (old)`, `valid_if` tests the one without brackets, or else the first. */
  #testedPathAmong(field: string, fields: FileReading["fields"]): DocumentPath | undefined {
    const path = this.testedPathOf(field);
    if (path === undefined || !bracketsOf(field)) return path;
    const rivals = [...fields.keys()].filter((it) => this.testedPathOf(it) === path);
    if (rivals.some((it) => !bracketsOf(it))) return undefined;
    if (rivals[0] === field) return path;
    this.remark(`Values that valid_if does not test, since it takes ${rivals[0]}`, field);
    return undefined;
  }

  /** InfluxDB's exports have each field in lines of its own, where no header shows such a pair. */
  #noteFiller(column: Column, field: string): void {
    const { last, bracketed } = this.#fillers.get(column) ?? {};
    if (last === field) return;
    const brackets = bracketsOf(field);
    this.#fillers.set(column, {
      last: field,
      bracketed: bracketed ?? (brackets ? field : undefined),
    });
    if (!brackets || bracketed === undefined || bracketsOf(bracketed) === brackets) return;
    this.remark(
      `Changes between fields with other brackets that both fill ${column.name}`,
      `${cited(bracketed)} and ${
        cited(field)
      }. To take one, add --column '${column.name}=${bracketed}'`,
    );
  }

  /** Returns true if the field's column takes numbers, and no column of its key takes the value. */
  isMisfit(field: string, json: string): boolean {
    const column = json.startsWith('"') ? this.columnOf(field) : undefined;
    const takes = (other: PayloadColumn) =>
      `${other.source.path}` === `${column!.source.path}` &&
      (other.type === "TEXT" ||
        isNumeric(other) && numberIn(JSON.parse(json), other.source) !== null);
    return isNumeric(column) && !this.#columns.some(takes);
  }

  /** Returns the names of the fields, and the values in columns that may tell devices apart. */
  seriesOf({ tags, fields }: FileReading): string {
    const mayName = (column?: PayloadColumn) =>
      column?.type === "TEXT" || this.#deviceColumns.includes(column!);
    const cells = [...fields].map((cell) => mayName(this.columnOf(cell[0])) ? cell : cell[0]);
    return `${[...tags].filter(([tag]) => this.columnOfTag(tag))} ${cells}`;
  }

  /** Every field is stored, and a tag only if a column or a tested key has its name. */
  of({ at, tags, fields }: FileReading): string {
    const tree: JsonTree = new Map();
    const filled = new Set<Column | undefined>();
    const lost = (name: string) =>
      this.remark("Values that share a place in doc, of which one is not stored", name);
    for (const [name, text] of tags) {
      const column = this.columnOfTag(name);
      filled.add(column);
      const path = column?.source.path ?? this.testedPathOf(name);
      if (path !== undefined && !put(tree, path, JSON.stringify(text))) lost(name);
    }
    for (const column of this.timeColumns) {
      put(tree, column.source.path, this.#timeWriters.get(column)!(at));
    }
    for (const [name, json] of fields) {
      const column = this.columnOf(name);
      filled.add(column);
      if (column !== undefined) this.#noteFiller(column, name);
      const own = column?.type === "TIMESTAMP" ? timeIn(JSON.parse(json), column.source) : null;
      const value = own === null ? json : this.#timeWriters.get(column!)!(own);
      if (!this.timeColumns.includes(column!)) {
        if (!put(tree, this.pathOf(name, fields), value)) lost(name);
      } else if (own === null) lost(name);
      else if (!put(tree, column!.source.path, value)) {
        this.remark(
          `Rows whose ${column!.name} differs from their time of receipt`,
          `${name} ${json}`,
        );
      }
    }
    const [first] = fields.keys();
    const device = this.#deviceColumns.find((column) => !filled.has(column))?.name ??
      (fields.size === 1 && !this.columnOf(first) && DEVICE_NAME.test(first) && first);
    if (device) {
      this.remark(
        `Rows whose values are not together with the ${device} that names their device`,
        `one with ${first}. From InfluxDB, only the CSV of a SELECT keeps a reading's fields together`,
      );
    }
    return textOf(tree);
  }
}

function loose(name: string): string {
  return name.toLowerCase().replace(/[. ]/g, "_");
}

/** Returns the names of the columns or keys that a field may mean, the likeliest first. */
function looseNames(field: string): string[] {
  const plain = loose(keyOf(field));
  const names = [loose(field), plain, `fields_${plain}`, `tags_${plain}`];
  return plain === "value" ? [...names, "payload"] : names;
}

/** Returns the name in lower case, without a unit in brackets. A unit alone is its own name. */
export function keyOf(name: string): string {
  return name.toLowerCase().replace(BRACKETS, "") || name.toLowerCase();
}

/** Returns the text in the brackets that `keyOf` removes. */
export function bracketsOf(name: string): string {
  const brackets = BRACKETS.exec(name);
  return brackets?.index ? brackets[0].trim().slice(1, -1) : "";
}

export function isNumeric(column: Column | undefined): boolean {
  return column?.type === "REAL" || column?.type === "INTEGER";
}

/** An export writes ISO times, whatever form the column expects of a device. */
function timeIn(value: unknown, options: TimeOptions): number | null {
  const text = String(value);
  return timeOfText(text, options) ?? timeOfText(text, {}) ??
    (typeof value === "number" ? timeOfNumber(value, options.unit) : null);
}

/** Returns a function that writes a time as JSON, in the form that a column with `options` reads. */
function timeWriter({ format, unit, timeZone }: TimeOptions): (at: number) => string {
  if (format === undefined) {
    const { times, divisor, origin } = numberRanges(unit ?? "ms")[0].scale;
    return (at) => `${divisor > 1 ? BigInt(at + origin) * BigInt(divisor) : at / times}`;
  }
  const zone = new Zone(timeZone ?? "UTC");
  const hasSeconds = timeFormatOf(format)!.fields.has("S");
  const layout = format.replace(/([.,]%f)?( ?%z|Z)?$/, "");
  return (at) => {
    const iso = zone.text(at);
    const [Y, m, d, H, M, S] = iso.split(/\D/);
    const parts = { Y, m, d, H, M, S, y: Y.slice(2), b: MONTHS.split(" ")[Number(m) - 1] };
    const text = layout.replace(/%(.)/g, (_, letter: keyof typeof parts) => parts[letter]);
    return JSON.stringify(text + iso.slice(iso.indexOf(".") + (hasSeconds ? 0 : ".000".length)));
  };
}

/**
 * A value does not replace an object, in which columns have their values.
 * @return false if this value or another one is lost
 */
function put(
  tree: Exclude<JsonTree, string>,
  [step, ...rest]: DocumentPath,
  json: string,
): boolean {
  const old = tree.get(step);
  if (old instanceof Map) return rest.length > 0 && put(old, rest, json);
  tree.set(step, rest.reduceRight<JsonTree>((inner, key) => new Map([[key, inner]]), json));
  return old === undefined || old === tree.get(step);
}

function textOf(tree: JsonTree): string {
  if (typeof tree === "string") return tree;
  const keys = [...tree.keys()];
  if (keys.length === 0 || keys.some((key) => typeof key === "string")) {
    return `{${keys.map((key) => `${JSON.stringify(`${key}`)}:${textOf(tree.get(key)!)}`)}}`;
  }
  const length = Math.max(...keys as number[]) + 1;
  return `[${Array.from({ length }, (_, i) => textOf(tree.get(i) ?? "null"))}]`;
}
