/** Finds the rows of a file that have the topic and time of an earlier one, such as a line of totals. */
import { crc32 } from "node:zlib";
import type { Documents } from "./documents.ts";
import type { FileReading, LineFormat } from "./reading.ts";

/** Each row is compared with this many of the first. */
const COMPARED_ROWS = 10_000;
const MOST_NAMED = 10;

/** Counts lines, and names the first ones and the last, where totals usually are. */
class NamedLines {
  count = 0;
  readonly #lines: number[] = [];

  add(line: number): void {
    this.#lines[Math.min(this.count++, MOST_NAMED - 1)] = line;
  }

  get text(): string {
    return `${this.count} or more, such as ${this.#lines.map((it) => `line ${it}`).join(", ")}`;
  }
}

export class SameTimes {
  readonly #times = new Set<number>();
  /** For each time and topic, the names of the fields in its first row. */
  readonly #fields = new Map<string, readonly string[]>();
  #lastFields: readonly string[] = [];
  readonly #rows = new Set<string>();
  readonly #alike = new NamedLines();
  /** The rows that differ in a text or in which fields they have. */
  readonly #unlike = new NamedLines();
  /** For each set of texts and fields, its line if it has just one and that repeats a time. */
  readonly #loneLines = new Map<number, number | undefined>();

  constructor(private readonly documents: Documents, private readonly format: LineFormat) {}

  add(line: number, topic: string, reading: FileReading): void {
    const { at, fields } = reading;
    const hasRoom = this.#rows.size < COMPARED_ROWS;
    if (!hasRoom && !this.#times.has(at)) return;
    const key = JSON.stringify([at, topic]);
    const series = crc32(this.documents.seriesOf(reading));
    const row = key + series;
    const earlier = this.#fields.get(key);
    const isRepeat = earlier !== undefined && !this.format.isInRepeatedHour?.(at);
    if (this.#loneLines.has(series)) this.#loneLines.set(series, undefined);
    else if (this.#loneLines.size < COMPARED_ROWS) {
      this.#loneLines.set(series, isRepeat ? line : undefined);
    }
    if (isRepeat) {
      if (this.#rows.has(row)) this.#alike.add(line);
      // InfluxDB writes a line for each field of one reading.
      else if (earlier.some((name) => fields.has(name))) this.#unlike.add(line);
    }
    if (!hasRoom) return;
    this.#times.add(at);
    this.#rows.add(row);
    if (earlier !== undefined) return;
    // Rows with the same fields share one list, since a file may have hundreds of columns.
    const names = [...fields.keys()];
    if (`${names}` !== `${this.#lastFields}`) this.#lastFields = names;
    this.#fields.set(key, this.#lastFields);
  }

  /** Returns the sentences for the summary. */
  warnings(): string[] {
    const totals = "A line of totals would double the sums, so import the file without it.";
    // Where most times have rows with different texts, those name the devices of one topic.
    // A line of totals among them has texts or fields that no other row has.
    const lone = new NamedLines();
    for (const line of this.#loneLines.values()) if (line !== undefined) lone.add(line);
    const unlike = [this.#unlike, lone]
      .find(({ count }) => count > 0 && 2 * count <= this.#fields.size);
    return [
      this.#alike.count > 0 &&
      `Rows with the topic, device and time of an earlier one: ${this.#alike.text}. ` +
        "If a column has the hour, write it as 14:00 after the date. " +
        `If one names the series, use it as in --topic 'home/{NAME}'. ${totals}`,
      unlike &&
      `Rows with other texts or fields, but the topic and time of an earlier one: ` +
        `${unlike.text}. ${totals}`,
    ].filter((text) => typeof text === "string");
  }
}
