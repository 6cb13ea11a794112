/** Reads CSV as spreadsheets, InfluxDB and the broker's own exports write it. */
// @ts-ignore: The package has no types of its own.
import Papa from "papaparse";
import { type Documents, isNumeric, keyOf } from "./documents.ts";
import { NumberReader, splitUnit } from "./numbers.ts";
import { cited, type ImportFlags, ImportStopped, type LineFormat } from "./reading.ts";
import type { FileHeading, FileReading, ImportRemark } from "./reading.ts";
import { CellSurvey } from "./survey.ts";
import { TimeReader } from "./times.ts";
import { tagName, type Topics } from "./topics.ts";

const DELIMITERS = [",", ";", "\t", "|"];

/** The usual names of the column with the time. The earliest one that a header has counts. */
const TIME_NAMES = ["_time", "time", "timestamp", "datetime", "date", "last_changed"];

/** What programs write for a number that is missing. */
const NO_NUMBER = /^(null|none|nan|#?n\/?a|\\N|[-–])$/i;

const TIME_OF_DAY = /^\d\d?:\d\d/;
const SERIAL_DAY = /^[2-7]\d{4}([.,]\d+)?$/;

/** The columns with which InfluxDB 2 numbers its results, and the one with the value of `_field`. */
const FLUX_NAMES = ["result", "table", "_value"];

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
  #first!: CsvHeader;
  readonly #survey: CellSurvey;
  #times!: TimeReader;
  readonly #otherTimes = new Map<string, TimeReader>();
  #numbers!: NumberReader;

  /** @param topicNames the columns from which a topic may be built. Add more before `read`. */
  constructor(
    private readonly flags: ImportFlags,
    private readonly documents: Documents,
    readonly topicNames: string[],
    private readonly remark: ImportRemark,
  ) {
    this.#survey = new CellSurvey(remark);
    const own = documents.timeColumns.map(({ name }) => name);
    const names = flags.timeColumn ? [flags.timeColumn] : [...TIME_NAMES, ...own, "_received_at"];
    this.#timeNames = names.map(keyOf);
  }

  /**
   * Finds the header, and learns how the file writes numbers.
   * @return false if the first lines have no header
   */
  prepare(sample: readonly string[]): boolean {
    for (const [at, line] of sample.entries()) {
      for (const delimiter of DELIMITERS) {
        this.#delimiter = delimiter;
        const header = this.#headerOf(this.#cells(line) ?? []);
        if (header === undefined) continue;
        this.#first = header;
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
          `add --column NAME=HEADING for one of ${fields.map((i) => cited(names[i])).join(", ")}`,
      );
    }
    if (keys.includes("_field") && flags.columns?.some(([heading]) => heading === "_value")) {
      throw new ImportStopped('"_value" holds every field; give --column a name from "_field"');
    }
    const utc = time.map((i) => names[i]).find((name) => /\b(UTC|GMT)\b(?! ?[-+])/i.test(name));
    if (utc && !/(UTC|GMT)$/i.test(flags.timeZone ?? "UTC")) {
      this.remark(`Headings that say UTC, although --time-zone is ${flags.timeZone}`, cited(utc));
    }
    const dated = rows.filter((cells) => /^\d/.test(cells[time[0]] ?? ""));
    const next = time[0] + 1;
    const hasClock = dated.every((cells) => !cells[time[0]].includes(":")) &&
      dated.some((cells) => !/^\d{9}/.test(cells[time[0]]) && TIME_OF_DAY.test(cells[next]));
    if (hasClock && fields.includes(next) && !documents.columnOf(names[next])) {
      this.#clockKey = keys[next];
      this.#first = this.#headerOf(names)!;
    }
    this.#times = new TimeReader(flags, this.remark, documents.columnOf(names[time[0]])?.source);
    this.#numbers = new NumberReader(flags.decimal, this.#delimiter === ";" ? "comma" : "point");
    const numeric = fields.filter((i) => isNumeric(documents.columnOf(names[i])));
    for (const cells of rows) {
      for (const i of numeric) this.#numbers.learn(splitUnit(cells[i] ?? "")[0]);
    }
  }

  /** Reads the whole file once, so that a stop comes before any row is stored. */
  async survey(batches: AsyncIterable<string[]>, topics: Topics): Promise<FileHeading[]> {
    let header = this.#first;
    const found = new Map<string, FileHeading>();
    for await (const lines of batches) {
      for (const cells of lines.map((line) => this.#cells(line) ?? [])) {
        const next = /^\d/.test(cells[header.time[0]] ?? "") ? undefined : this.#headerOf(cells);
        if (next !== undefined) {
          header = next;
          for (const heading of headingsOf(next)) found.set(heading.name, heading);
        } else if (found.size > 0 && /\d/.test(cells[header.time[0]] ?? "")) {
          this.#surveyLine(header, cells, topics);
          const name = cells[header.keys.indexOf("_field")];
          if (name && cells[0] !== "#datatype") found.set(name, { name });
        }
      }
    }
    for (const times of [this.#times, ...this.#otherTimes.values()]) times.endLearning();
    this.#survey.checkUnits();
    return [...found.values()];
  }

  #surveyLine(header: CsvHeader, cells: readonly string[], topics: Topics): void {
    const { names, keys, time, tags, fields } = header;
    this.#survey.line(cells.length);
    const series = tagsOf(header, cells);
    this.#times.learn(time.map((i) => cells[i]).join(" "), series);
    if (cells.findLastIndex(Boolean) >= names.length) return;
    for (const i of tags) {
      if (this.topicNames.includes(keys[i])) this.#survey.fills(keys[i], names[i], cells[i]);
    }
    const isTaken = topics.takes(topics.of(series));
    for (const i of fields) {
      const column = cells[i] ? this.documents.columnOf(names[i]) : undefined;
      if (column === undefined || isNumeric(column) && NO_NUMBER.test(cells[i])) continue;
      if (column.type === "TIMESTAMP") this.#timesOf(names[i]).learn(cells[i], series);
      if (!isTaken) continue;
      this.#survey.fills(column.name, names[i], cells[i]);
      if (isNumeric(column)) this.#survey.number(names[i], cells[i]);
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
    const isTitle = header
      ? `${header.names}` !== `${this.#first.names}`
      : !reading || line[0] === "#";
    if (isTitle) this.remark("Titles, comments and further headers, not stored", cited(line));
    this.#header = header ?? this.#header;
    return header !== undefined || isTitle ? undefined : reading;
  }

  #cells(line: string): string[] | undefined {
    const delimiter = this.#delimiter;
    if (!/["\n]/.test(line)) return line.split(delimiter).map((cell) => cell.trim());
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
    const names = numbered(cells.slice(0, cells.findLastIndex(Boolean) + 1));
    const keys = names.map((it) =>
      this.topicNames.includes(it.toLowerCase()) ? it.toLowerCase() : keyOf(it)
    );
    const name = this.#timeNames.find((name) => keys.includes(name));
    if (name === undefined || names.filter(Boolean).length < 2) return undefined;
    const parts = name === "time" ? ["date", name, this.#clockKey] : [name, this.#clockKey];
    const exact = names.findIndex((it) =>
      it.toLowerCase() === this.flags.timeColumn?.toLowerCase()
    );
    const time = parts.map((part) => part === keys[exact] ? exact : keys.indexOf(part!))
      .filter((i) => i >= 0).slice(0, 2);
    // InfluxDB 1 begins each line with the measurement, and may follow it with all tags in one cell.
    if (keys[0] === "name" && /^(time|tags)$/.test(keys[1]) && !this.documents.columnOf("name")) {
      keys[0] = this.topicNames.includes("name") ? "name" : "measurement";
    }
    const isTag = (i: number) =>
      /^_(?!value$)/.test(keys[i]) || this.topicNames.includes(keys[i]) ||
      keys.includes("_field") ||
      ["measurement", "tags", "topic"].includes(keys[i]);
    const others = [...keys.keys()].filter((i) =>
      keys[i] !== "" && !time.includes(i) &&
      !(keys.includes("_field") && FLUX_NAMES.includes(keys[i]))
    );
    // Each of several times may belong to other cells of the line.
    const twice = time.find((i) => cells.lastIndexOf(names[i]) > i);
    if (twice !== undefined && this.flags.timeColumn === undefined) {
      throw new ImportStopped(
        `the header has ${cited(names[twice])} twice; choose with --time-column`,
      );
    }
    const { true: tags = [], false: fields = [] } = Object.groupBy(others, (i) => `${isTag(i)}`);
    return { names, keys, time, tags, fields };
  }

  #reading(header: CsvHeader, cells: readonly string[]): FileReading | string {
    const { names, keys } = header;
    const isShort = cells.length < names.length;
    // Home Assistant writes the cells of attributes only for the entities that have them.
    const mayBeShort = header.time.every((i) => i < cells.length) &&
      (keys[header.time[0]] === "last_changed" || this.#survey.usualWidths.has(cells.length));
    if (isShort && !mayBeShort || cells.findLastIndex(Boolean) >= names.length) {
      return `the header has ${names.length} cells, and this line has ${cells.length}`;
    }
    const tags = tagsOf(header, cells, this.remark);
    const time = header.time.map((i) => cells[i]).join(" ");
    const at = this.#times.read(time, tags) ??
      (header.time.length > 1 ? this.#times.read(cells[header.time[1]], tags) : null);
    if (at === null && SERIAL_DAY.test(time)) {
      return `${cited(time)} looks like a spreadsheet's day number; format the column as a date`;
    }
    if (at === null) return `${cited(time)} is no time such as 2026-07-01T12:00:00Z`;
    if (/^[AP]\.?M\.?$/i.test(cells[header.time.at(-1)! + 1] ?? "")) {
      this.remark("Times read without their AM or PM, which must be in the same cell", cited(time));
    }
    const fields = new Map<string, string>();
    const add = (name: string, text: string | undefined) => {
      const json = text && this.#json(name, unguarded(text), tags);
      if (json) fields.set(name, json);
    };
    for (const i of header.fields) add(names[i], cells[i]);
    // InfluxDB 2 writes one field a line.
    if (tags.has("field")) add(tags.get("field")!, cells[keys.indexOf("_value")]);
    if (isShort) {
      this.remark("Lines with fewer cells, read as if the last were empty", cited(`${cells}`));
    }
    for (const cell of cells.filter((cell, i) => cell && keys[i] === "")) {
      this.remark("Cells without a heading, not stored", cited(cell));
    }
    return { at, tags, fields, isShort };
  }

  #timesOf(field: string): TimeReader {
    const { name, source } = this.documents.columnOf(field)!;
    const times = this.#otherTimes.get(name) ?? new TimeReader(this.flags, this.remark, source);
    this.#otherTimes.set(name, times);
    return times;
  }

  #json(name: string, text: string, tags: FileReading["tags"]): string | undefined {
    const column = this.documents.columnOf(name);
    if (column?.type === "TIMESTAMP") {
      const at = this.#timesOf(name).read(text, tags);
      if (at !== null) return JSON.stringify(new Date(at));
    }
    if (column?.type === "TEXT") return JSON.stringify(text);
    if (/^(true|false)$/i.test(text)) return text.toLowerCase();
    const needed = isNumeric(column);
    if (needed && NO_NUMBER.test(text)) return undefined;
    const bare = this.#survey.withoutUnit(name, text);
    // Without a column, the leading zeros of a text such as a serial number may matter.
    const number = needed || !/^0\d/.test(text) ? this.#numbers.read(bare, needed) : undefined;
    if (number && bare !== text) {
      this.remark(`Values of ${name}, stored without their unit`, cited(text));
    }
    return number ?? JSON.stringify(text);
  }
}

function tagsOf(header: CsvHeader, cells: readonly string[], remark?: ImportRemark) {
  const tags = new Map<string, string>();
  for (const i of header.tags.filter((i) => cells[i])) {
    const [tag, text] = [tagName(header.keys[i]), unguarded(cells[i])];
    if ((tags.get(tag) ?? text) !== text) {
      remark?.("Tags that a later one replaces, not stored", tag);
    }
    if (header.keys[i] === "tags" && text.includes("=")) addTags(tags, cells[i]);
    else tags.set(tag, text);
  }
  return tags;
}

function headingsOf({ names, keys, time, tags, fields }: CsvHeader): FileHeading[] {
  const plainTags = tags.filter((i) => !["_field", "tags"].includes(keys[i]));
  return [
    ...time.map((i) => ({ name: names[i], isTime: true })),
    ...plainTags.map((i) => ({ name: names[i], tag: tagName(keys[i]) })),
    ...fields.map((i) => ({ name: names[i] })),
  ];
}

/** Calls the second of two equal headings `temp (2)`. */
function numbered(headings: readonly string[]): string[] {
  const names = new Set<string>();
  return headings.map((heading) => {
    let name = heading;
    for (let n = 2; heading !== "" && names.has(name); n++) name = `${heading} (${n})`;
    names.add(name);
    return name;
  });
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
