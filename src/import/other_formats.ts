/** Names the formats that people have instead of CSV, and says how to get CSV from them. */
import type { Buffer } from "node:buffer";
import { jsonValue } from "../platform/text/decoding.ts";

const SAVE_AS = "open it in a spreadsheet program, save the sheet as CSV, and import that";

/** The first of these that matches the start of a file, read as Latin-1, names it. */
const FORMATS: readonly (readonly [start: RegExp, fault: string])[] = [
  [/^PK.*opendocument\.spreadsheet/s, `it is an OpenDocument workbook (ods); ${SAVE_AS}`],
  [/^PK.*xl\/(workbook|worksheets|_rels)/s, `it is an Excel workbook (xlsx); ${SAVE_AS}`],
  [/^PK/, "it is a ZIP archive; unpack it, and import each CSV file in it"],
  [/^\xd0\xcf/, `it is an Excel workbook (xls); ${SAVE_AS}`],
];

/** The first four bytes of a ZIP archive, of an empty one, and of an old file of Office. */
const CONTAINERS = ["504b0304", "504b0506", "d0cf11e0"];

/** Matches the start of an object or a list, unlike a heading in brackets such as `[time]`. */
const JSON_START = /^\s*(\{\s*("|$)|\[\s*([{["]|$))/;

/**
 * Returns undefined if the file may be CSV or line protocol. Ask only about a file that cannot be
 * imported, since a CSV file may begin with anything.
 * @param start the first bytes, unpacked if the file is gzipped
 * @param sample the first lines
 */
export function otherFormatFault(start: Buffer, sample: readonly string[]): string | undefined {
  if (CONTAINERS.includes(start.toString("hex", 0, 4))) {
    return FORMATS.find(([pattern]) => pattern.test(start.toString("latin1")))![1];
  }
  const [first = "", ...rest] = sample.filter((line) => line.trim() !== "");
  // Some portals give a table in HTML or XML the name of a workbook.
  if (/^\s*<(\?xml|!doctype html|html|table)\b/i.test(first)) {
    return `it is XML or HTML; if it is a workbook, ${SAVE_AS}`;
  }
  // A logger may write its settings as one line of JSON above its CSV.
  const isJson = isWholeJson(first) ? rest.slice(0, 1).every(isWholeJson) : JSON_START.test(first);
  if (!isJson) return undefined;
  const [format, objects] = isWholeJson(first) && rest.length > 0
    ? ["JSON with one value a line (NDJSON)", ""]
    : ["JSON", ".[] | "];
  return `it is ${format}; export the data as CSV instead, or convert it with your own topic and keys in ` +
    `(echo time,topic,temp; jq -r '${objects}[.time, "your/topic", .temp] | @csv' FILE) > history.csv`;
}

function isWholeJson(line: string): boolean {
  return typeof jsonValue(line) === "object";
}
