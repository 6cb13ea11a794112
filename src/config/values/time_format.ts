/** Parses the `format` of a TIMESTAMP column, such as `%d.%m.%Y %H:%M:%S`. */

/** The number of characters of each field. `%b` is the short English name of a month. */
const WIDTHS = { Y: 4, y: 2, m: 2, b: 3, d: 2, H: 2, M: 2, S: 2 } as const;

export type TimeField = keyof typeof WIDTHS;

export interface TimeFormat {
  /** Positions start at 0. */
  readonly fields: ReadonlyMap<TimeField, { readonly at: number; readonly width: number }>;
  /**
   * `%H:%M` becomes `[0-9][0-9][:][0-9][0-9]`. The pattern works both with SQL's GLOB and as a
   * regular expression. Letters in the pattern are upper case, so convert the text to upper case
   * before matching.
   */
  readonly pattern: string;
  readonly length: number;
}

/**
 * Parses a time format. Returns undefined if the format is invalid or has no complete date. A final
 * `.%f` or `%z` is ignored, because every format accepts a fraction of a second and a UTC offset.
 */
export function timeFormatOf(text: string): TimeFormat | undefined {
  const fixed = text.replace(/([.,]%f)?( ?%z|Z)?$/, "");
  if (!/^(%[YymbdHMS]|[A-Za-z0-9 /:.,_-]){1,32}$/.test(fixed)) return undefined;
  const fields = new Map<TimeField, { at: number; width: number }>();
  let pattern = "";
  let length = 0;
  for (const [character, letter] of fixed.matchAll(/%(.)|./g)) {
    const field = letter as TimeField | undefined;
    const width = field === undefined ? 1 : WIDTHS[field];
    if (field === undefined) pattern += `[${character.toUpperCase()}]`;
    else {
      if (fields.has(field)) return undefined;
      fields.set(field, { at: length, width });
      pattern += (field === "b" ? "[A-Z]" : "[0-9]").repeat(width);
    }
    length += width;
  }
  const hasDate = fields.has("Y") !== fields.has("y") && fields.has("m") !== fields.has("b") &&
    fields.has("d");
  return hasDate ? { fields, pattern, length } : undefined;
}
