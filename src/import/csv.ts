/** Reads CSV as spreadsheets, InfluxDB and the broker's own exports write it. */
// @ts-ignore: The package has no types of its own.
import Papa from "papaparse";
import { isAbbreviated } from "./abbreviations.ts";
import { bracketsOf, type Documents, isNumeric } from "./documents.ts";
import { type CsvHeader, HeaderReader, headingsOf } from "./header.ts";
import { differInOffset, offsetIn } from "./heading_offset.ts";
import { isAmbiguous, NumberReader, splitUnit } from "./numbers.ts";
import { cited, type ImportFlags, ImportStopped, type LineFormat } from "./reading.ts";
import type { FileHeading, FileReading, ImportRemark } from "./reading.ts";
import { headerFault, ONLY_A_HEADER, timeFormFault } from "./refusals.ts";
import { CellSurvey } from "./survey.ts";
import { RepeatedDates, writtenTime } from "./time_of_day.ts";
import { TimeReader } from "./times.ts";
import { tagName, type Topics } from "./topics.ts";

const DELIMITERS = [",", ";", "\t", "|"];

/** What programs write for a number that is missing. */
const NO_NUMBER = /^(null|none|nan|#?n\/?a|\\N|[-–])$/i;

const SERIAL_DAY = /^[2-7]\d{4}([.,]\d+)?$/;

/** A number such as `1.234` that a column needs, and where it is. */
interface AmbiguousCell {
  readonly line: number;
  readonly header: CsvHeader;
  readonly width: number;
  readonly name: string;
  readonly cell: string;
}

export class CsvLines implements LineFormat {
  readonly quotes = /"/g;
  /** What the survey asks because of columns that may mean something else, such as durations. */
  doubts: readonly string[] = [];
  readonly #headers: HeaderReader;
  #delimiter = "";
  #header: CsvHeader | undefined;
  #first!: CsvHeader;
  readonly #survey: CellSurvey;
  #times!: TimeReader;
  readonly #otherTimes = new Map<string, TimeReader>();
  #numbers!: NumberReader;
  /** The first ambiguous number of each kind. Only the end of the survey tells which can be read. */
  readonly #ambiguous = new Map<string, AmbiguousCell>();
  readonly #dates = new RepeatedDates();
  /** The first time that ends in letters, such as CST, and its last cell alone. */
  #abbreviated: string[] | undefined;
  /** How many more times end in such letters than do not. */
  #abbreviatedLead = 0;

  /** @param topicNames the columns from which a topic may be built. Add more before `read`. */
  constructor(
    private readonly flags: ImportFlags,
    private readonly documents: Documents,
    readonly topicNames: string[],
    private readonly remark: ImportRemark,
  ) {
    this.#survey = new CellSurvey(remark);
    this.#headers = new HeaderReader(flags, documents, topicNames);
  }

  /**
   * Finds the header, and learns how the file writes numbers.
   * @return false if the first lines have no header
   */
  prepare(sample: readonly string[]): boolean {
    for (const [at, line] of sample.entries()) {
      for (const delimiter of DELIMITERS) {
        this.#delimiter = delimiter;
        const header = this.#headers.read(this.#cells(line) ?? []);
        if (header === undefined) continue;
        const rows = sample.slice(at + 1).map((line) => this.#cells(line) ?? []);
        this.#headers.learnClock(header, rows);
        this.#first = this.#headers.read(this.#cells(line)!)!;
        this.#learn(this.#first, rows);
        return true;
      }
    }
    return false;
  }

  /** Says what to do about a file in which `prepare` has found no header. */
  whyNoHeader(sample: readonly string[]): string {
    const lines = sample.filter((line) => /^\s*[^#\s]/.test(line)).slice(0, 2);
    this.#delimiter = DELIMITERS.findLast((it) => lines[0]?.includes(it)) ?? ",";
    const rows = lines.map((line) => this.#cells(line) ?? []);
    return headerFault(rows, this.#delimiter, this.flags, this.documents.valueColumns);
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
    const { timeColumn = "" } = flags;
    const isNamed = time.some((i) =>
      bracketsOf(names[i]).toLowerCase() === bracketsOf(timeColumn).toLowerCase()
    );
    if (bracketsOf(timeColumn) && !isNamed) {
      this.remark(
        `Headings taken for ${cited(timeColumn)}, which is missing`,
        cited(names[time.at(-1)!]),
      );
    }
    const utc = time.map((i) => names[i]).find((name) => /\b(UTC|GMT)\b(?! ?[-+−–])/i.test(name));
    if (utc && !/(UTC|GMT|^[-+]00:00)$/i.test(flags.timeZone ?? "UTC")) {
      this.remark(`Headings that say UTC, although --time-zone is ${flags.timeZone}`, cited(utc));
    }
    this.#times = new TimeReader(flags, this.remark, documents.columnOf(names[time[0]])?.source);
    this.#numbers = new NumberReader(flags.decimal, this.#delimiter === ";" ? "comma" : "point");
    const numeric = fields.filter((i) => isNumeric(documents.columnOf(names[i])));
    for (const cells of rows) {
      for (const i of numeric) this.#numbers.learn(splitUnit(cells[i] ?? "")[0], true);
    }
  }

  /** Reads the whole file once, so that a stop comes before any row is stored. */
  async survey(batches: AsyncIterable<string[]>, topics: Topics): Promise<FileHeading[]> {
    let header = this.#first;
    const found = new Map<string, FileHeading>();
    let line = 0;
    let hasRows = false;
    for await (const lines of batches) {
      for (const text of lines) {
        const cells = this.#cells(text) ?? [];
        line++;
        const next = /^\d/.test(cells[header.time[0]] ?? "")
          ? undefined
          : this.#headers.read(cells);
        if (next !== undefined) {
          header = next;
          this.#begin(next);
          for (const heading of headingsOf(next)) found.set(heading.name, heading);
        } else if (found.size > 0) {
          const isRow = /\d/.test(cells[header.time[0]] ?? "");
          hasRows ||= isRow || text[0] !== "#" && /[^\s",;|]/.test(text);
          const isTaken = isRow && this.#surveyLine(header, cells, topics);
          if (isRow || text[0] !== "#") this.#surveyNumbers(line, header, cells, isTaken);
          const name = cells[header.keys.indexOf("_field")];
          if (isRow && name && cells[0] !== "#datatype") found.set(name, { name });
        }
      }
    }
    if (!hasRows) throw new ImportStopped(ONLY_A_HEADER);
    for (const times of [this.#times, ...this.#otherTimes.values()]) times.endLearning();
    this.#survey.checkUnits();
    // A footer or a few such lines are left out like other bad lines, and stop nothing.
    if (this.#abbreviated && this.#abbreviatedLead > 0) {
      this.#times.requireZoneFor(this.#abbreviated);
    }
    const { names, time } = this.#first;
    const date = time.length === 1 && this.flags.timeColumn || names[time[0]];
    this.doubts = [this.#dates.doubt(date), this.#numberDoubt()].filter((it) => it !== undefined);
    if (this.#numberDoubt()) this.#numbers.dropObjection();
    const unreadable = this.#numberDoubt();
    if (unreadable) throw new ImportStopped(unreadable);
    return [...found.values()];
  }

  #numberDoubt(): string | undefined {
    for (const { line, header, width, name, cell } of this.#ambiguous.values()) {
      const doubt = this.#numbers.doubt(this.#survey.withoutUnit(name, cell));
      if (doubt && this.#isWideEnough(header, width)) return `line ${line}: ${doubt}`;
    }
  }

  /** A file that was joined from several exports may have other headings in each part. */
  #begin({ names, time, fields }: CsvHeader): void {
    const headings = time.map((i) => names[i]);
    this.#times.heading = headings.findLast(offsetIn) ?? headings[0];
    for (const it of headings) this.documents.reserveForTime(it, fields.map((i) => names[i]));
  }

  /** Returns true if the table takes the line's topic. */
  #surveyLine(header: CsvHeader, cells: readonly string[], topics: Topics): boolean {
    const { names, keys, time, tags, fields } = header;
    this.#survey.line(cells.length);
    const series = tagsOf(header, cells);
    const written = writtenTime(header, cells);
    this.#times.learn(written, series);
    if (cells.findLastIndex(Boolean) >= names.length) return false;
    for (const i of tags) {
      if (this.topicNames.includes(keys[i])) this.#survey.fills(keys[i], names[i], cells[i]);
    }
    const topic = topics.of(series);
    const isTaken = topics.takes(topic);
    if (isTaken && this.flags.clockColumn === undefined) {
      this.#dates.add(topic!, written, header, cells);
    }
    if (isTaken && isAbbreviated(written)) {
      this.#abbreviated ??= [written, cells[time.at(-1)!]];
      this.#abbreviatedLead++;
    } else if (isTaken) this.#abbreviatedLead--;
    for (const i of fields) {
      const column = cells[i] ? this.documents.columnOf(names[i]) : undefined;
      if (column === undefined || isNumeric(column) && NO_NUMBER.test(cells[i])) continue;
      if (column.type === "TIMESTAMP") this.#timesOf(names[i]).learn(cells[i], series);
      if (!isTaken) continue;
      this.#survey.fills(column.name, names[i], cells[i]);
    }
    return isTaken;
  }

  #surveyNumbers(
    line: number,
    header: CsvHeader,
    cells: readonly string[],
    isTaken: boolean,
  ): void {
    const { names, keys, fields } = header;
    if (cells.findLastIndex(Boolean) >= names.length) return;
    const survey = (name: string, cell: string, mayHaveUnit: boolean) => {
      if (!isNumeric(this.documents.columnOf(name))) return this.#numbers.learnOther(cell);
      const [number, unit] = splitUnit(cell);
      if (isTaken && mayHaveUnit) this.#survey.number(name, unit);
      if (this.flags.decimal) return;
      if (!isAmbiguous(number)) {
        return isTaken ? this.#numbers.learn(number) : this.#numbers.learnOther(cell);
      }
      const kind = `${number.at(-4)}${cells.length}${unit && ` ${name}`}`;
      if (this.#ambiguous.has(kind)) return;
      const times = [writtenTime(header, cells), cells[header.time.at(-1)!] ?? ""];
      if (!times.some((it) => this.#times.isTime(it))) return;
      this.#ambiguous.set(kind, { line, header, width: cells.length, name, cell });
    };
    for (const i of fields) if (cells[i]) survey(names[i], cells[i], true);
    if (!keys.includes("_field")) return;
    survey(cells[keys.indexOf("_field")] ?? "", cells[keys.indexOf("_value")] ?? "", false);
  }

  isInRepeatedHour(at: number): boolean {
    return this.#times.isInRepeatedHour(at);
  }

  read(line: string): FileReading | string | undefined {
    const cells = this.#cells(line);
    if (cells?.every((cell) => cell === "")) return undefined;
    const reading = this.#header &&
      (cells ? this.#reading(this.#header, cells) : "a quote is not closed");
    if (typeof reading === "object") return reading;
    // InfluxDB writes a new header for each series. Lines above the first header are titles.
    const header = this.#headers.read(cells ?? []);
    const isTitle = header
      ? `${header.names}` !== `${this.#first.names}`
      : !reading || line[0] === "#";
    if (isTitle) this.remark("Titles, comments and further headers, not stored", cited(line));
    if (header !== undefined) this.#begin(this.#header = header);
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

  /** Home Assistant writes the cells of attributes only for the entities that have them. */
  #isWideEnough({ names, keys, time }: CsvHeader, width: number): boolean {
    return width >= names.length || time.every((i) => i < width) &&
        (keys[time[0]] === "last_changed" || this.#survey.usualWidths.has(width));
  }

  #reading(header: CsvHeader, cells: readonly string[]): FileReading | string {
    const { names, keys } = header;
    const isShort = cells.length < names.length;
    if (!this.#isWideEnough(header, cells.length) || cells.findLastIndex(Boolean) >= names.length) {
      return `the header has ${names.length} cells, and this line has ${cells.length}`;
    }
    const tags = tagsOf(header, cells, this.remark);
    const [, clock] = header.time;
    if (this.flags.clockColumn && clock !== undefined && !/^\w/.test(cells[clock])) {
      return `it has no time of day such as 14:00 under ${cited(names[clock])}`;
    }
    const time = writtenTime(header, cells);
    const at = this.#times.read(time, tags) ??
      (header.time.length > 1 ? this.#times.read(cells[header.time[1]], tags) : null);
    if (at === null) return this.#whyNoTime(header, cells, time);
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

  #whyNoTime(header: CsvHeader, cells: readonly string[], time: string): string {
    if (SERIAL_DAY.test(time)) {
      return `${cited(time)} looks like a spreadsheet's day number; format the column as a date`;
    }
    // A logger's next export may begin with another offset, under which no header is looked for.
    const heading = header.time.map((i) => cells[i])
      .find((cell) => differInOffset(cell, this.#times.heading));
    if (heading !== undefined) {
      this.#times.heading = heading;
      return `it is a further header, whose time is ${cited(heading)}`;
    }
    return timeFormFault(time) ?? this.#times.zoneFault(time) ??
      this.#times.zoneFault(cells[header.time.at(-1)!]) ??
      `${cited(time)} is no time such as 2026-07-01T12:00:00Z`;
  }

  #timesOf(field: string): TimeReader {
    const { name, source } = this.documents.columnOf(field)!;
    const times = this.#otherTimes.get(name) ?? new TimeReader(this.flags, this.remark, source);
    this.#otherTimes.set(name, times);
    times.heading = offsetIn(field) ? field : this.#times.heading;
    return times;
  }

  #json(name: string, text: string, tags: FileReading["tags"]): string | undefined {
    const column = this.documents.columnOf(name);
    if (column?.type === "TIMESTAMP") {
      const at = this.#timesOf(name).read(text, tags);
      if (at !== null) return JSON.stringify(new Date(at));
      const fault = this.#timesOf(name).zoneFault(text);
      if (fault) this.remark(`Values of ${name} that are kept only in doc`, `one where ${fault}`);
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
    const tag = tagName(header.keys[i]);
    const text = unguarded(cells[i]);
    if ((tags.get(tag) ?? text) !== text) {
      remark?.("Tags that a later one replaces, not stored", tag);
    }
    if (header.keys[i] === "tags" && text.includes("=")) addTags(tags, cells[i]);
    else tags.set(tag, text);
  }
  return tags;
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
