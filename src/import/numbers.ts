/** Reads the numbers of a CSV file, with a decimal point or a decimal comma. */
import { bareNumber } from "../ingest/payloads/influx.ts";
import { cited, type ImportFlags, ImportStopped } from "./reading.ts";

type DecimalMark = NonNullable<ImportFlags["decimal"]>;

/** A number has one kind of separator between its thousands: the other mark, a space or an apostrophe. */
function formOf(mark: string, other: string): RegExp {
  const thousands = [other, "\\s", "['’]"].map((it) => `(${it}\\d{3})+`).join("|");
  return new RegExp(`^[+-]?(\\d*|[1-9]\\d{0,2}(${thousands}))(${mark}\\d*)?(e[+-]?\\d+)?$`, "i");
}

const FORMS: Readonly<Record<DecimalMark, RegExp>> = {
  point: formOf("\\.", ","),
  comma: formOf(",", "\\."),
};

const WITH_UNIT = /^([+−-]?[\d.,'’\s]{0,40}\d(?:e[+-]?\d+)?)\s?((?:[\p{L}°%℃℉/²³]{1,12}[23]?)?)$/iu;

/** A thousand times larger with one decimal mark than with the other. */
const AMBIGUOUS = /^[+-]?[1-9]\d{0,2}[.,]\d{3}$/;

/** Programs write no thousands before an exponent, so this has decimals unless the flag denies it. */
const MANTISSA_WITH_COMMA = /^[+-]?\d+,\d+e/i;

/** Splits a cell such as `21.5 °C`. A plain number has the unit "", and a text has none. */
export function splitUnit(cell: string): [number: string, unit: string | undefined] {
  const [, number = cell, unit] = WITH_UNIT.exec(cell) ?? [];
  return [number, unit];
}

export class NumberReader {
  /** The marks of the file's numbers that can be read in one way only. */
  readonly #seen = new Set<DecimalMark>();

  /** @param usual the mark that goes with the file's delimiter */
  constructor(
    private readonly flag: DecimalMark | undefined,
    private readonly usual: DecimalMark,
  ) {}

  learn(written: string): void {
    const text = written.replace("−", "-");
    const point = FORMS.point.test(text);
    const comma = FORMS.comma.test(text);
    if (point !== comma && /\d/.test(text)) this.#seen.add(point ? "point" : "comma");
  }

  /**
   * Returns the number as JSON, or undefined if `written` is no number.
   * @param needed false if an ambiguous number may stay a text
   * @throws ImportStopped if a needed number is ambiguous
   */
  read(written: string, needed: boolean): string | undefined {
    const text = written.replace("−", "-");
    let mark = this.flag;
    if (!AMBIGUOUS.test(text)) {
      const isPoint = FORMS.point.test(text) &&
        (mark === "point" || !text.includes(",") || !MANTISSA_WITH_COMMA.test(text));
      mark = isPoint ? "point" : "comma";
    } else if (mark === undefined) {
      mark = text.includes(",") ? "comma" : "point";
      const isDecimal = this.#seen.size === 0
        ? mark === this.usual
        : this.#seen.size === 1 && this.#seen.has(mark);
      if (!isDecimal && !needed) return undefined;
      if (!isDecimal) {
        throw new ImportStopped(
          `${cited(text)} may have decimals or thousands; add --decimal comma or --decimal point`,
        );
      }
    }
    if (!FORMS[mark].test(text)) return undefined;
    const grouping = mark === "point" ? /[,\s'’]/g : /[.\s'’]/g;
    return bareNumber(text.replace(grouping, "").replace(",", "."));
  }
}
