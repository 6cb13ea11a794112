/**
 * Converts InfluxDB line protocol to one document for each line. A line has this form:
 *
 *     measurement[,tag=value...] field=value[,field=value...] [timestamp]
 */
import { textDocument } from "../../storage/tables/document.ts";
import { withLatin1 } from "../../storage/tables/repair.ts";
import { type Decoded, type PayloadFault, withinLimits } from "./decoded.ts";

/** White space and comments between lines. Some devices also end their payload with NUL. */
const GAP = /(?:[\s\0]+|#[^\r\n]*)*/y;
const MEASUREMENT = /(?:\\[^\r\n]|[^\\, \r\n])+/y;
const TAG = /,((?:\\[^\r\n]|[^\\,= \r\n])+)=((?:\\[^\r\n]|[^\\, \r\n])*)/y;
const SPACES = / +/y;
const COMMA = /,/y;
const FIELD = /((?:\\[^\r\n]|[^\\,= \r\n])+)=(?:"((?:\\[^]|[^\\"])*)"|([^,\s\0]+))/y;
const END = /(?: +(-?\d{1,19}))?[ \t\0]*(?:[\r\n]|$)/y;
const REST_OF_LINE = /[^\r\n]*/y;

const NUMBER = /^(?:\+|(-))?(?=\.?\d)(\d*)(?:\.(\d*))?(e[+-]?\d+)?$/i;

/**
 * All invalid lines are stored together in one extra row.
 * @param receivedMs the time for the lines that have no timestamp
 * @throws TooManyRows
 */
export function decodeInflux(payload: Uint8Array, topic: string, receivedMs: number): Decoded {
  const text = withLatin1(payload);
  const reader = new LineReader(text, `${receivedMs}000000`);
  const docs = withinLimits(reader.documents(), topic);
  const { invalid } = reader;
  if (invalid.length === 0) return { docs, others: docs.length === 0 ? [textDocument(text)] : [] };
  const fault: PayloadFault = {
    kind: "invalid_line",
    lost: true,
    reason: "a line is not valid line protocol",
    fix: 'Let the device send lines such as: air,room=hall temp=21.5,state="on" 1767225600',
    setting: null,
    example: invalid[0],
  };
  return { docs, others: [textDocument(invalid.join("\n"))], faults: [fault] };
}

export interface InfluxPoint {
  readonly measurement: string;
  readonly tags: ReadonlyMap<string, string>;
  /** The values are JSON texts. */
  readonly fields: ReadonlyMap<string, string>;
  readonly timestamp: string | undefined;
}

/** Returns undefined unless the whole text is one valid line. */
export function influxPoint(text: string): InfluxPoint | undefined {
  const reader = new LineReader(text, "");
  const point = reader.point();
  return reader.ended ? point : undefined;
}

class LineReader {
  readonly invalid: string[] = [];
  #at = 0;

  /** @param now the timestamp for the lines that have none, in nanoseconds */
  constructor(private readonly text: string, private readonly now: string) {}

  get ended(): boolean {
    return this.#at >= this.text.length;
  }

  *documents(): Generator<string> {
    while (this.#take(GAP) && !this.ended) {
      const start = this.#at;
      const point = this.point();
      if (point !== undefined) yield documentText(point, this.now);
      else {
        this.#at = start;
        this.invalid.push(this.#take(REST_OF_LINE)![0]);
      }
    }
  }

  /** Returns undefined if the line is not valid. */
  point(): InfluxPoint | undefined {
    const measurement = this.#take(MEASUREMENT)?.[0].replace(/\\([\\, ])/g, "$1");
    const tags = new Map<string, string>();
    for (let tag; (tag = this.#take(TAG));) tags.set(nameText(tag[1]), nameText(tag[2]));
    if (measurement === undefined || !this.#take(SPACES)) return undefined;
    const fields = new Map<string, string>();
    do {
      const [, key, quoted, bare] = this.#take(FIELD) ?? [];
      if (key === undefined) return undefined;
      const value = quoted === undefined
        ? bareValue(bare)
        : JSON.stringify(quoted.replace(/\\([\\"])/g, "$1"));
      if (value === undefined) return undefined;
      fields.set(nameText(key), value);
    } while (this.#take(COMMA));
    const end = this.#take(END);
    return end === null ? undefined : { measurement, tags, fields, timestamp: end[1] };
  }

  #take(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.text);
    if (found !== null) this.#at = pattern.lastIndex;
    return found;
  }
}

function nameText(escaped: string): string {
  return escaped.replace(/\\([\\,= ])/g, "$1");
}

function documentText({ measurement, tags, fields, timestamp }: InfluxPoint, now: string): string {
  const json = JSON.stringify;
  const tagTexts = [...tags].map(([key, value]) => `${json(key)}:${json(value)}`);
  const fieldTexts = [...fields].map(([key, value]) => `${json(key)}:${value}`);
  return `{"measurement":${json(measurement)},"tags":{${tagTexts}},` +
    `"fields":{${fieldTexts}},"timestamp":${BigInt(timestamp ?? now)}}`;
}

/** Converts an unquoted field value to JSON text. Returns undefined if it is not valid. */
function bareValue(text: string): string | undefined {
  if (/^(t|true)$/i.test(text)) return "true";
  if (/^(f|false)$/i.test(text)) return "false";
  // InfluxDB refuses these values. As text they are misfits, and the line keeps its other fields.
  if (/^[+-]?(nan|inf|infinity)$/i.test(text)) return JSON.stringify(text);
  return bareNumber(/^(-?\d+i|\d+u)$/.test(text) ? text.slice(0, -1) : text);
}

/** Converts a decimal number to JSON text with the same digits. Returns undefined if it is none. */
export function bareNumber(text: string): string | undefined {
  const number = NUMBER.exec(text);
  if (number === null) return undefined;
  const [, sign = "", whole, fraction, exponent = ""] = number;
  return `${sign}${whole.replace(/^0+/, "") || "0"}${fraction ? `.${fraction}` : ""}${exponent}`;
}
