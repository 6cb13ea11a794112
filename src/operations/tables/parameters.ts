/**
 * Parses the query parameters of a request for a table. Column names are checked against the
 * configuration, and values never become SQL text.
 */
import { columnName } from "../../config/ingest/names.ts";
import {
  columnsOf,
  type ColumnType,
  type IngestTable,
  timeColumnOf,
  typesOf,
} from "../../config/ingest/table.ts";
import { list } from "../../config/values/reading.ts";
import { withWholeSenders } from "../../ingest/queries/by_sender.ts";
import { isIncrease } from "../../ingest/queries/counters/kinds.ts";
import { FIGURES, type TableQuery, USUAL_FIGURES } from "../../ingest/queries/query.ts";
import { EARLIEST, LATEST, widthFault, Zone, zoneFault } from "../../platform/time/buckets.ts";
import { toMilliseconds } from "../../platform/time/clock.ts";
import { parseRfc3339 } from "../../platform/time/rfc3339.ts";
import type { IngestCondition, RowChoice } from "../../storage/contract/ingest.ts";
import { filterFault } from "../../topics/filter.ts";
import { CSV_FORMATS, type CsvFormat } from "./csv.ts";
import { keepsNulls } from "./runs.ts";

/** The message is sent to the client as the response body. */
export class BadParameter extends Error {}

export const MOST_CONDITIONS = 32;

/** The most changes of one series that an answer has. */
const MOST_CHANGES = 10_000;

const COMPARISONS: ReadonlyMap<string, IngestCondition["is"]> = new Map([
  ["eq", "="],
  ["gte", ">="],
  ["gt", ">"],
  ["lte", "<="],
  ["lt", "<"],
]);

const OF_LAST = ["by", "values", "time", "from", "to", "time_zone", "format"];

/** The reserved parameters of each kind of request. Any other filters the rows by a column. */
export const PARAMETERS_OF = {
  rows: ["topic", "from", "to", "before", "limit"],
  last: OF_LAST,
  series: [...OF_LAST, "every", "figures"],
  changes: [...OF_LAST, "limit", "_runs"],
};

export const NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;

const SPAN_MS: Readonly<Record<string, number>> = { s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };

/** @param now the current Unix time in milliseconds */
export function readTableQuery(
  kind: TableQuery["kind"],
  place: number,
  table: IngestTable,
  parameters: URLSearchParams,
  now: number,
): TableQuery {
  const types = typesOf(table);
  const ofType = (...wanted: ColumnType[]) =>
    [...types.keys()].filter((name) => wanted.includes(types.get(name)!));
  const choice = readChoice(table, parameters, PARAMETERS_OF[kind]);
  const every = single(parameters, "every", widthFault);
  if (every === undefined && parameters.has("figures")) {
    throw new BadParameter("figures are of buckets; write every=1h or the like");
  }
  const [time = timeColumnOf(table), more] =
    names(parameters, "time", ofType("TIMESTAMP", "INTEGER")) ?? [];
  if (more !== undefined) throw new BadParameter("time is one column");
  const by = names(parameters, "by", [...types.keys()]) ?? (kind === "series" ? [] : ["_topic"]);
  const possible = (every === undefined ? [...types.keys()] : ofType("REAL", "INTEGER")).filter((
    name,
  ) => !by.includes(name));
  const named = names(parameters, "values", possible);
  const values = named ??
    columnsOf(table).map(({ name }) => name).filter((name) =>
      name !== time && possible.includes(name)
    );
  if (values.length === 0 && (named ?? every) !== undefined) {
    throw new BadParameter(
      "there is no column to take values of; figures need one that is REAL or INTEGER",
    );
  }
  if (kind === "changes" && named?.length !== 1) throw new BadParameter("values is one column");
  const zone = readZone(parameters);
  const [from, to] = ["from", "to"].map((name) => {
    const text = single(parameters, name);
    return text === undefined
      ? undefined
      : Math.max(EARLIEST, Math.min(LATEST, boundOf(name, text, zone, now)));
  });
  if ((from ?? EARLIEST) > (to ?? LATEST)) throw new BadParameter("from is after to");
  const figures = names(parameters, "figures", FIGURES) ?? USUAL_FIGURES;
  return {
    kind,
    table: place,
    choice,
    time,
    from,
    to,
    by,
    values,
    skipsNull: named !== undefined && !(kind === "changes" && keepsNulls(parameters.get("_runs"))),
    every,
    zone,
    figures,
    limit: kind === "changes" ? readLimit(parameters, MOST_CHANGES, MOST_CHANGES) : undefined,
    withRepeats: kind === "changes" && parameters.has("_runs"),
  };
}

/** Writes `_topic` for `_sender` in `by`. Returns undefined if the parameters do not have it. */
export function withTopicForSender(
  table: IngestTable,
  parameters: URLSearchParams,
): URLSearchParams | undefined {
  const by = parameters.getAll("by").flatMap(splitKeys);
  if (!by.includes("_sender") || typesOf(table).has("_sender")) return undefined;
  const changed = new URLSearchParams(parameters);
  changed.set("by", by.map((name) => name === "_sender" ? "_topic" : name).join());
  return changed;
}

export function groupedBySender(query: TableQuery): TableQuery {
  // A rollup has births and data in rows of their own, whose rises would both count.
  if (query.figures.some(isIncrease)) {
    throw new BadParameter("an increase is counted for each topic; write by=_topic");
  }
  return { ...query, bySender: true, choice: withWholeSenders(query.choice) };
}

export function readZone(parameters: URLSearchParams): Zone {
  return new Zone(single(parameters, "time_zone", zoneFault) ?? "UTC");
}

export function readLimit(parameters: URLSearchParams, usual: number, most: number): number {
  const limit = single(parameters, "limit") ?? String(usual);
  if (/^[1-9]\d*$/.test(limit) && Number(limit) <= most) return Number(limit);
  throw new BadParameter(`limit is no whole number from 1 to ${most}`);
}

/** Returns undefined for JSON. */
export function readCsvFormat(parameters: URLSearchParams): CsvFormat | undefined {
  const text = single(parameters, "format") ?? "json";
  const format = CSV_FORMATS.find((each) => each === text);
  if (format !== undefined || text === "json") return format;
  throw new BadParameter(`format is json or ${CSV_FORMATS.join(", or ")}`);
}

/** @param others the names of the parameters that are not conditions */
function readChoice(
  table: IngestTable,
  parameters: URLSearchParams,
  others: readonly string[],
): RowChoice {
  const types = typesOf(table);
  const known = ["topic", ...others];
  const among = new Map<string, IngestCondition["value"][]>();
  const conditions: IngestCondition[] = [];
  for (const [name, text] of parameters) {
    if (known.includes(name)) continue;
    const condition = conditionOf(name, text, types, known);
    const { column, is, value } = condition;
    if (is === "=") among.set(column, [...among.get(column) ?? [], value]);
    else conditions.push(condition);
  }
  if (conditions.length > MOST_CONDITIONS) {
    throw new BadParameter(`more than ${MOST_CONDITIONS} conditions on columns`);
  }
  return { filter: readFilter(parameters), among, conditions };
}

/**
 * Reads which rows to delete.
 * @param id one row's id, or `FIRST-LAST`. It is in the path, as any parameter may name a column.
 */
export function readDeletion(
  table: IngestTable,
  id: string | undefined,
  parameters: URLSearchParams,
): RowChoice {
  const choice = readChoice(table, parameters, []);
  if (id?.includes("-")) {
    const ends = id.split("-").map((end, i): IngestCondition => ({
      column: "_id",
      is: i === 0 ? ">=" : "<=",
      value: numberOf("the id", end),
    }));
    return { ...choice, conditions: [...choice.conditions, ...ends] };
  }
  if (id !== undefined) {
    return { ...choice, among: new Map(choice.among).set("_id", [numberOf("the id", id)]) };
  }
  if (parameters.size === 0) throw new BadParameter("say which rows, by topic or by a column");
  return choice;
}

export function readFilter(parameters: URLSearchParams): string | undefined {
  // URL decoding turns + into a space. A level that is a single space is therefore read as the +
  // wildcard.
  const filter = single(parameters, "topic")?.replace(/(?<=^|\/) (?=\/|$)/g, "+");
  const fault = filter === undefined ? undefined : filterFault(filter);
  if (fault !== undefined) throw new BadParameter(`topic is no topic filter: ${fault}`);
  return filter;
}

export function single(
  parameters: URLSearchParams,
  name: string,
  faultOf?: (text: string) => string | undefined,
): string | undefined {
  const [text, again] = parameters.getAll(name);
  if (again !== undefined) throw new BadParameter(`${name} is written twice`);
  const fault = text === undefined ? undefined : faultOf?.(text);
  if (fault !== undefined) throw new BadParameter(`${name} ${fault}`);
  return text;
}

function names<T extends string>(
  parameters: URLSearchParams,
  name: string,
  possible: readonly T[],
): T[] | undefined {
  if (!parameters.has(name)) return undefined;
  const written = parameters.getAll(name).flatMap(splitKeys).map((word) => {
    const found = possible.find((each) => each === columnName(word)) ??
      possible.find((each) => each === `_${word}`);
    if (found !== undefined) return found;
    throw new BadParameter(
      `${name} takes ${possible.length === 0 ? "no column of this table" : list(possible)}`,
    );
  });
  return [...new Set(written)];
}

/** Splits a list of keys at its commas, except those in a quoted key such as `["a,b"]`. */
export function splitKeys(text: string): string[] {
  return text.match(/(?:\["[^"]*"\]|[^,])+/g) ?? [];
}

/** Splits a parameter's name, such as `pos.lat.gte`, into a column and a comparison. */
export function splitComparison(name: string): [column: string, is: IngestCondition["is"]] {
  const dot = name.lastIndexOf(".");
  const is = dot < 0 ? undefined : COMPARISONS.get(name.slice(dot + 1));
  return is === undefined ? [name, "="] : [name.slice(0, dot), is];
}

export function conditionOf(
  name: string,
  text: string,
  types: ReadonlyMap<string, ColumnType>,
  known: readonly string[],
): IngestCondition {
  const [key, is] = splitComparison(name);
  const column = columnName(key);
  const type = types.get(column);
  if (type === undefined) {
    const meant = columnName(name.replace(/\.[^.]*$/, ""));
    if (types.has(meant)) {
      throw new BadParameter(`${meant} is compared with .eq, .gte, .gt, .lte or .lt`);
    }
    throw new BadParameter(
      `there is no such parameter; write ${known.join(", ")}, or one of the table's columns ` +
        `(${[...types.keys()].join(", ") || "none"}), with .gte, .gt, .lte or .lt behind it`,
    );
  }
  if (type === "TEXT") return { column, is, value: text };
  return { column, is, value: (type === "TIMESTAMP" ? momentOf : numberOf)(column, text) };
}

/** A large integer becomes a bigint if it fits in 64 bits, so that it loses no digits. */
function numberOf(name: string, text: string): number | bigint {
  if (!NUMBER.test(text)) {
    throw new BadParameter(`${name} is compared with a number`);
  }
  const value = Number(text);
  if (!/^[+-]?\d+$/.test(text) || Number.isSafeInteger(value)) return value;
  const whole = BigInt(text.replace(/^\+/, ""));
  return BigInt.asIntN(64, whole) === whole ? whole : value;
}

/** Returns Unix milliseconds. */
function momentOf(name: string, text: string, otherForms = "or epoch ms"): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  const at = parseRfc3339(text.replace(" ", "+"));
  if (at !== undefined) return toMilliseconds(at);
  throw new BadParameter(`${name} is no moment; write 2026-01-02T03:04:05Z, ${otherForms}`);
}

/** Returns Unix milliseconds. A date means the start of that day in `zone`. */
export function boundOf(name: string, text: string, zone: Zone, now: number): number {
  const [, count, unit] = /^-(\d{1,6})([smhdw])$/.exec(text) ?? [];
  if (unit !== undefined) return now - Number(count) * SPAN_MS[unit];
  if (!/^\d{4}-\d\d-\d\d$/.test(text)) {
    return momentOf(name, text, "a date, epoch ms, or a span before now such as -24h");
  }
  return zone.momentOf(momentOf(name, `${text}T00:00:00Z`));
}
