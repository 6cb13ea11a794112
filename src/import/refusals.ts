/** Says what to change in a file whose times or header cannot be read. */
import { cited, type ImportFlags, MIDNIGHT, NO_HEADING } from "./reading.ts";
import { isLikeTimeOfDay } from "./time_of_day.ts";

export const ONLY_A_HEADER =
  "it has a header and no rows; export it again for a time with readings";

/** Longer texts are no times, and are not searched. */
const LONGEST_TIME = 100;

const DATE = /(?:\d{1,4}[-/.]\w{1,3}[-/.]\d{1,4}|20\d{6}|\w{1,9} \w{1,9},? \d{4})/.source;
const CLOCK = /\d\d?[:.]\d\d(?:[:.]\d\d(?:\.\d+)?)?(?: ?[AP]M)?/.source;
const ZONE = /(?: ?[A-Z]{1,5}|[-+]\d\d:?\d\d)/.source;
const UNTIL = /(?: ?[-–—/~] ?| \p{L}{1,5} )/u.source;

const INTERVAL = new RegExp(
  `^(${DATE}(?:[T, ]+${CLOCK}${ZONE}?)?)(?:${UNTIL}${DATE}|(?<![-/. ]\\d{4}|^${DATE})${UNTIL}${CLOCK})`,
  "iu",
);
const WITHOUT_COLONS = new RegExp(
  `^${DATE}[T, ]+([01]?\\d|2[0-4])(?:([-.h]?)([0-5]\\d)(?:\\2([0-5]\\d))?)?(?![\\d:])( ?[AP]M)?`,
  "i",
);
/** After a year of four digits, `18.00.00` is no second date. */
const JOINED_CLOCK = new RegExp(
  `^(?=.*\\d{4})(${DATE})(?:_|${UNTIL})([01]?\\d|2[0-4])[-.]([0-5]\\d)[-.]([0-5]\\d)(?!\\d)(.*)`,
  "iu",
);
const TWO_HOURS = new RegExp(`^(${DATE}[T, ]+(\\d\\d?))\\s?[-–]\\s?(\\d\\d?)$`, "i");
const TIME = new RegExp(`^(${DATE}|\\d{10,19}$)`);

/** Returns undefined unless the unreadable `text` is an interval or lacks its colons. */
export function timeFormFault(text: string): string | undefined {
  if (text.length > LONGEST_TIME) return undefined;
  if (JOINED_CLOCK.test(text)) {
    const right = cited(text.replace(JOINED_CLOCK, "$1 $2:$3:$4$5"));
    return `${cited(text)} is no time; write it with a space and colons, as in ${right}`;
  }
  const [, untilHour, from, to] = TWO_HOURS.exec(text) ?? [];
  const isOneHour = (Number(from) + 1) % 24 === Number(to) % 24;
  const start = isOneHour ? `${untilHour}:00` : INTERVAL.exec(text)?.[1];
  // What follows an impossible time without a space may be its UTC offset.
  if (start !== undefined && !/^-(0\d|1[0-2]):\d\d$/.test(text.slice(start.length))) {
    return `${cited(text)} is an interval; keep only its start or its end, as in ${cited(start)}`;
  }
  const [, hour, mark, minute = "00", second, half = ""] = WITHOUT_COLONS.exec(text) ?? [];
  if (hour === undefined) return undefined;
  const clock = [hour, minute, second].filter(Boolean).join(":") + half;
  const format = mark === "." && hour.length === 2 && !half
    ? ", or use --column COLUMN=HEADING to read the date's heading into a TIMESTAMP column " +
      `whose format ends in %H.%M${second ? ".%S" : ""}`
    : "";
  return `${cited(text)} is no time; write its time of day with colons, as in ${clock}${format}`;
}

/**
 * @param rows the cells of the first two lines that are not empty
 * @param columns the table's columns that a heading can name
 */
export function headerFault(
  rows: readonly (readonly string[])[],
  delimiter: string,
  { timeColumn, clockColumn = MIDNIGHT }: ImportFlags,
  columns: readonly string[],
): string {
  const [cells = []] = rows;
  const clockName = clockColumn === MIDNIGHT ? undefined : clockColumn;
  const time = cells.findIndex((_, i) => rows.every((row) => TIME.test(row[i] ?? "")));
  if (time < 0 || cells.length < 2) {
    if (timeColumn === NO_HEADING && !cells.includes("")) {
      return "it has no empty heading, so --time-column needs a value; write --time-column NAME";
    }
    const fault = `it is neither line protocol nor CSV with a column ${
      cited(timeColumn ?? "time")
    }`;
    if (timeColumn !== NO_HEADING && TIME.test(rows[1]?.[cells.indexOf("")] ?? "")) {
      return `${fault}; if the times are under its empty heading, write --time-column ''`;
    }
    const advice = clockName
      ? ` and a column ${cited(clockName)}; give --time-column each name as the header has it`
      : "; if its header has another name for the time, add --time-column NAME";
    return fault + advice +
      (rows.length === 1
        ? `. If ${ONLY_A_HEADER.replace(";", ",")}`
        : ". If it has no header, add a first line that names its columns");
  }
  const clock = cells[time].includes(":")
    ? -1
    : cells.findIndex((cell, i) => i !== time && isLikeTimeOfDay(cell));
  const topic = cells.findIndex((cell) => /^\p{L}.+\/./u.test(cell));
  const unused = [...columns];
  const names = cells.map((cell, i) => {
    if (i === time) return timeColumn ?? (clock < 0 ? "time" : "date");
    if (i === clock) return clockName ?? "time";
    if (i === topic) return "topic";
    return (/^[-+]?\d/.test(cell) || cells.length === 2) && unused.shift() || `column${i + 1}`;
  });
  const header = names.join(delimiter === "\t" ? " " : delimiter);
  return `it has no header; add a first line that names its columns in their order, such as ` +
    `"${header}"${delimiter === "\t" ? " with tabs between the names" : ""}`;
}
