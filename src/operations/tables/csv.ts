/** Writes CSV for programs and for spreadsheets. The page uses this file too. */

/**
 * `csv` is for programs. The other two have a byte order mark and local times without a zone, which
 * is what spreadsheets understand. The last is for countries that write a decimal comma.
 */
export const CSV_FORMATS = ["csv", "spreadsheet", "spreadsheet-semicolon"] as const;
export type CsvFormat = typeof CSV_FORMATS[number];

type CsvValue = string | number | null | undefined;

export function csvHeader(names: readonly string[], format: CsvFormat): string {
  return (format === "csv" ? "" : "\u{feff}") + csvLine(names, format);
}

/** @param isUntyped is true for a column in which `"21.5"` is a number for a spreadsheet */
export function csvLine(
  cells: readonly CsvValue[],
  format: CsvFormat,
  isUntyped?: (column: number) => boolean,
): string {
  if (format === "csv") return `${cells.map(csvCell)}\r\n`;
  const [point, separator] = format === "spreadsheet" ? ".," : ",;";
  const texts = cells.map((cell, i) =>
    typeof cell === "number" ||
      isUntyped?.(i) && /^(-?\d{1,15}|[-+]?\d*\.\d+)(e[-+]?\d+)?$/i.test(cell ?? "")
      ? String(cell).replace(".", point)
      : csvCell(cell)
  );
  return `${texts.join(separator)}\r\n`;
}

/** @param time a local time in the form of RFC 3339 */
export function csvTime(time: string, format: CsvFormat): string {
  return format === "csv" ? time : time.slice(0, 19).replace("T", " ");
}

/**
 * To prevent formula injection in spreadsheets, an apostrophe is put before text that looks like a
 * formula. Some spreadsheets start a new cell at a semicolon, tab or line break, even inside
 * quotes. Text after those characters is therefore protected too.
 */
function csvCell(cell: CsvValue): string {
  if (typeof cell !== "string") return String(cell ?? "");
  const text = cell.replace(/(^|[;\t\r\n])(?=[ "]*[=+\-@＝＋－＠])/g, "$1'");
  return /[",;\t\r\n]|^$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
