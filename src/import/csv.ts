/** Reads CSV as spreadsheets, InfluxDB and the broker's own exports write it. */
// @ts-ignore: The package has no types of its own.
import Papa from "papaparse";
import { type Documents, isNumeric, keyOf } from "./documents.ts";
import { NumberReader } from "./numbers.ts";
import { cited, type ImportFlags, ImportStopped, type LineFormat } from "./reading.ts";
import type { FileReading } from "./reading.ts";
import { TimeReader } from "./times.ts";

const DELIMITERS = [",", ";", "\t", "|"];

/** The usual names of the column with the time. The earliest one that a header has counts. */
const TIME_NAMES = ["_time", "time", "timestamp", "datetime", "date", "last_changed"];

/** What programs write for a number that is missing. */
const NO_NUMBER = /^(null|none|nan|#?n\/?a|\\N|[-–])$/i;

const TIME_OF_DAY = /^\d\d?:\d\d/;
const SERIAL_DAY = /^[2-7]\d{4}([.,]\d+)?$/;

/** The columns with which InfluxDB 2 numbers its results. */
const FLUX_NAMES = ["result", "table"];

interface CsvHeader {
  readonly names: readonly string[];
  readonly keys: readonly string[];
  /** The position of the time, or those of the date and the time of day. */
  readonly time: readonly number[];
  readonly tags: readonly number[];
  readonly fields: readonly number[];
}

export class CsvLines implements LineFormat {
  readonly quotes = /"/g;
  readonly #timeNames: readonly string[];
  #delimiter = "";
  /** The key of the column with the time of day, if the file has its dates in another one. */
  #clockKey: string | undefined;
  #header: CsvHeader | undefined;
  #times!: TimeReader;
  readonly #otherTimes = new Map<string, TimeReader>();
  #numbers!: NumberReader;

  /** @param topicNames the columns from which a topic may be built. Add more before `read`. */
  constructor(
    private readonly flags: ImportFlags,
    private readonly documents: Documents,
    readonly topicNames: string[],
  ) {
    const own = documents.timeColumns.map(({ name }) => name);
    const names = flags.timeColumn ? [flags.timeColumn] : [...TIME_NAMES, ...own, "_received_at"];
    this.#timeNames = names.map(keyOf);
  }

  /**
   * Finds the header, and learns how the file writes dates and numbers.
   * @return false if the first lines have no header
   */
  prepare(sample: readonly string[]): boolean {
    for (const [at, line] of sample.entries()) {
      for (this.#delimiter of DELIMITERS) {
        const header = this.#headerOf(this.#cells(line) ?? []);
        if (header === undefined) continue;
        this.#learn(header, sample.slice(at + 1).map((line) => this.#cells(line) ?? []));
        return true;
      }
    }
    return false;
  }

  #learn({ names, keys, time, fields }: CsvHeader, rows: readonly string[][]): void {
    const { documents, flags } = this;
    const hasColumn = keys.includes("_field") || fields.some((i) => documents.columnOf(names[i]));
    if (!hasColumn && documents.valueColumns.length > 0) {
      throw new ImportStopped(
        `its header names no column of the table (${documents.valueColumns.join(", ")}); ` +
          "rename the file's columns, or add them to the table",
      );
    }
    const dated = rows.filter((cells) => /^\d/.test(cells[time[0]] ?? ""));
    const next = time[0] + 1;
    const hasClock = dated.every((cells) => !cells[time[0]].includes(":")) &&
      dated.some((cells) => !/^\d{9}/.test(cells[time[0]]) && TIME_OF_DAY.test(cells[next]));
    if (hasClock && fields.includes(next) && !documents.columnOf(names[next])) {
      this.#clockKey = keys[next];
    }
    this.#times = new TimeReader(flags, documents.columnOf(names[time[0]])?.source);
    this.#numbers = new NumberReader(flags.decimal, this.#delimiter === ";" ? "comma" : "point");
    const numeric = fields.filter((i) => isNumeric(documents.columnOf(names[i])));
    for (const cells of rows) {
      this.#times.learn(cells[time[0]] ?? "");
      for (const i of numeric) this.#numbers.learn(cells[i] ?? "");
    }
  }

  read(line: string): FileReading | string | undefined {
    const cells = this.#cells(line);
    if (cells?.every((cell) => cell === "")) return undefined;
    const reading = this.#header &&
      (cells ? this.#reading(this.#header, cells) : "a quote is not closed");
    if (typeof reading === "object") return reading;
    // InfluxDB writes a new header for each series. Lines above the first header are titles.
    const header = this.#headerOf(cells ?? []);
    this.#header = header ?? this.#header;
    return header !== undefined || line.startsWith("#") ? undefined : reading;
  }

  #cells(line: string): string[] | undefined {
    const delimiter = this.#delimiter;
    const parse = (text: string): { data: string[][]; errors: unknown[] } =>
      Papa.parse(text, { delimiter, newline: "\n" });
    // The library takes a quote after a space for a part of the cell.
    const spaced = line.includes(`${delimiter} "`) && !line.includes(`${delimiter}"`);
    const { data, errors } = parse(
      spaced
        ? line.trimEnd().replaceAll(`${delimiter} "`, `${delimiter}"`)
        : line.replace(/" +$/, '"'),
    );
    if (errors.length > 0 || data.length > 1) return undefined;
    return (data[0] ?? []).map((cell) => cell.trim());
  }

  #headerOf(cells: readonly string[]): CsvHeader | undefined {
    const names = cells.slice(0, cells.findLastIndex(Boolean) + 1);
    const keys = names.map(keyOf);
    const name = this.#timeNames.find((name) => keys.includes(name));
    if (name === undefined || names.filter(Boolean).length < 2) return undefined;
    const parts = name === "time" ? ["date", name, this.#clockKey] : [name, this.#clockKey];
    const time = parts.map((part) => keys.indexOf(part!)).filter((i) => i >= 0).slice(0, 2);
    // InfluxDB 1 begins each line with the measurement, and may follow it with all tags in one cell.
    if (keys[0] === "name" && /^(time|tags)$/.test(keys[1]) && !this.documents.columnOf("name")) {
      keys[0] = this.topicNames.includes("name") ? "name" : "measurement";
    }
    const isTag = (i: number) =>
      keys[i].startsWith("_") || this.topicNames.includes(keys[i]) || keys.includes("_field") ||
      ["measurement", "tags", "topic"].includes(keys[i]);
    const others = [...keys.keys()].filter((i) =>
      keys[i] !== "" && !time.includes(i) && keys[i] !== "_value" &&
      !(keys.includes("_field") && FLUX_NAMES.includes(keys[i]))
    );
    const twice = others.find((i) => names.indexOf(names[i]) !== i);
    if (twice !== undefined) {
      throw new ImportStopped(`the header has ${cited(names[twice])} twice; rename one of them`);
    }
    const { true: tags = [], false: fields = [] } = Object.groupBy(others, (i) => `${isTag(i)}`);
    return { names, keys, time, tags, fields };
  }

  #reading(header: CsvHeader, cells: readonly string[]): FileReading | string {
    const { names, keys } = header;
    if (cells.length < names.length || cells.findLastIndex(Boolean) >= names.length) {
      return `the header has ${names.length} cells, and this line has ${cells.length}`;
    }
    const tags = new Map<string, string>();
    for (const i of header.tags) {
      if (keys[i] === "tags") addTags(tags, cells[i]);
      else if (cells[i] !== "") tags.set(keys[i].replace(/^_/, ""), unguarded(cells[i]));
    }
    const time = header.time.map((i) => cells[i]).join(" ");
    const at = this.#times.read(time, tags) ??
      (header.time.length > 1 ? this.#times.read(cells[header.time[1]], tags) : null);
    if (at === null && SERIAL_DAY.test(time)) {
      return `${cited(time)} looks like a spreadsheet's day number; format the column as a date`;
    }
    if (at === null) return `${cited(time)} is no time such as 2026-07-01T12:00:00Z`;
    const fields = new Map<string, string>();
    const add = (name: string, text: string | undefined) => {
      const json = text && this.#json(name, unguarded(text), tags);
      if (json) fields.set(name, json);
    };
    for (const i of header.fields) add(names[i], cells[i]);
    // InfluxDB 2 writes one field a line.
    if (tags.has("field")) add(tags.get("field")!, cells[keys.indexOf("_value")]);
    return { at, tags, fields };
  }

  #json(name: string, text: string, tags: FileReading["tags"]): string | undefined {
    const column = this.documents.columnOf(name);
    if (column?.type === "TIMESTAMP") {
      const times = this.#otherTimes.get(column.name) ?? new TimeReader(this.flags, column.source);
      this.#otherTimes.set(column.name, times);
      const at = times.read(text, tags);
      if (at !== null) return JSON.stringify(new Date(at));
    }
    if (column?.type === "TEXT") return JSON.stringify(text);
    if (/^(true|false)$/i.test(text)) return text.toLowerCase();
    const needed = isNumeric(column);
    if (needed && NO_NUMBER.test(text)) return undefined;
    // Without a column, the leading zeros of a text such as a serial number may matter.
    const number = needed || !/^0\d/.test(text) ? this.#numbers.read(text, needed) : undefined;
    return number ?? JSON.stringify(text);
  }
}

/** Removes the apostrophes with which an export keeps spreadsheets from running text as a formula. */
function unguarded(cell: string): string {
  return cell.includes("'") ? cell.replace(/(^|[;\t\n])'(?=[ "]*[=+\-@＝＋－＠])/g, "$1") : cell;
}

function addTags(tags: Map<string, string>, cell: string): void {
  for (const [, name, value] of cell.matchAll(/(?:^|,)([^,=]+)=((?:\\.|[^,\\])*)/g)) {
    if (value !== "") tags.set(name.toLowerCase(), value.replace(/\\([,= ])/g, "$1"));
  }
}
