/** Shortens the numbers that people read in alerts and legends. The page uses this file too. */

const SIGNIFICANT_DIGITS = 6;

/**
 * Rounds away the decimals beyond six significant digits. The whole part keeps all its digits.
 * @param limits the result has as many more decimals as it needs to compare with these as `value` does
 */
export function withFewDecimals(value: number, limits: readonly number[] = []): number {
  if (!Number.isFinite(value) || Number.isInteger(value)) return value;
  const wholeDigits = String(Math.trunc(Math.abs(value))).length;
  // Seventeen digits give the value itself, so the loop ends.
  for (let digits = Math.max(SIGNIFICANT_DIGITS, wholeDigits);; digits++) {
    const short = Number(value.toPrecision(digits));
    if (limits.every((limit) => Math.sign(short - limit) === Math.sign(value - limit))) {
      return short;
    }
  }
}

/** Returns the most decimals that `withFewDecimals` leaves to a number of this size. */
export function mostDecimals(value: number): number {
  const [, exponent] = value.toExponential(SIGNIFICANT_DIGITS - 1).split("e");
  return Math.max(0, SIGNIFICANT_DIGITS - 1 - Number(exponent));
}
