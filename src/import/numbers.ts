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

export function isAmbiguous(written: string): boolean {
  return AMBIGUOUS.test(written.replace("−", "-"));
}

/** Returns the decimal mark of a number that can be read in one way only. */
function provenMark(written: string): DecimalMark | undefined {
  if (!/[.,]/.test(written)) return undefined;
  const text = written.replace("−", "-");
  const point = FORMS.point.test(text);
  if (point === FORMS.comma.test(text) || !/\d/.test(text)) return undefined;
  return point ? "point" : "comma";
}

export class NumberReader {
  /** The marks that the numbers of the table's columns prove, in the whole file. */
  readonly #seen = new Set<DecimalMark>();
  /** Those of them that the first lines prove. */
  readonly #seenEarly = new Set<DecimalMark>();
  readonly #proofs: Partial<Record<DecimalMark, string>> = {};
  /** The first other cell that speaks against the usual mark. */
  #objection: string | undefined;

  /** @param usual the mark that goes with the file's delimiter */
  constructor(
    private readonly flag: DecimalMark | undefined,
    private readonly usual: DecimalMark,
  ) {}

  /** Takes a number for a numeric column of the table. */
  learn(written: string, isEarly = false): void {
    const mark = provenMark(written);
    if (mark === undefined) return;
    if (!this.#seen.has(mark)) this.#proofs[mark] = written;
    this.#seen.add(mark);
    if (isEarly) this.#seenEarly.add(mark);
  }

  /** Takes any other cell. It may be an address or a version, so it can only stop the import. */
  learnOther(cell: string): void {
    if (this.#seen.size > 0 || this.#objection !== undefined || !/[.,]/.test(cell)) return;
    if (FORMS[this.usual].test(cell)) return;
    if ((provenMark(splitUnit(cell)[0]) ?? this.usual) !== this.usual) this.#objection = cell;
  }

  /** Returns why a column cannot take this number without `--decimal`, or undefined if it can. */
  doubt(text: string): string | undefined {
    if (!isAmbiguous(text)) return undefined;
    const isDecimal = this.#isDecimal(text.includes(",") ? "comma" : "point", this.#seen);
    if (isDecimal && (this.#seen.size > 0 || this.#objection === undefined)) return undefined;
    const against = isDecimal
      ? this.#objection
      : this.#proofs[text.includes(",") ? "point" : "comma"];
    const reason = against === undefined ? "" : `, since the file also has ${cited(against)}`;
    return `${cited(text)} may have decimals or thousands${reason}; ` +
      "add --decimal comma or --decimal point";
  }

  /** From here on, only the table's columns count. */
  dropObjection(): void {
    this.#objection = undefined;
  }

  #isDecimal(mark: DecimalMark, seen: ReadonlySet<DecimalMark>): boolean {
    return seen.size === 0 ? mark === this.usual : seen.size === 1 && seen.has(mark);
  }

  /**
   * A field without a column cannot stop the import, so one stray cell far down must not change its
   * type in every row. The first lines decide, unless all proof in the file is against them.
   */
  #staysText(mark: DecimalMark): boolean {
    return !this.#isDecimal(mark, this.#seenEarly) || this.#seen.size > 0 && !this.#seen.has(mark);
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
      if (!needed && this.#staysText(mark)) return undefined;
      const doubt = needed && this.doubt(text);
      if (doubt) throw new ImportStopped(doubt);
    }
    if (!FORMS[mark].test(text)) return undefined;
    const grouping = mark === "point" ? /[,\s'’]/g : /[.\s'’]/g;
    return bareNumber(text.replace(grouping, "").replace(",", "."));
  }
}
