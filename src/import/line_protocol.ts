/** Reads InfluxDB's line protocol, as `influx_inspect export` writes it. */
import { influxPoint } from "../ingest/payloads/influx.ts";
import { cited, type FileHeading, type LineFormat } from "./reading.ts";
import { timeOfDigits } from "./times.ts";

/** Empty lines, comments, and the statements with which an export begins. */
const NO_POINT = /^\s*(#|$)|^CREATE (DATABASE|RETENTION POLICY) /;

export const LINE_PROTOCOL: LineFormat = {
  quotes: /(?<!\\)(?:\\\\)*"/g,
  read(line) {
    if (NO_POINT.test(line)) return undefined;
    const point = influxPoint(line.trim());
    if (point === undefined) return `${cited(line)} is not valid line protocol`;
    if (point.timestamp === undefined) return "it has no time";
    const at = timeOfDigits(point.timestamp);
    if (at === null) return `${point.timestamp} is no time between 1975 and 2100`;
    const tags = new Map([["measurement", point.measurement]]);
    for (const [name, value] of point.tags) tags.set(name.toLowerCase(), value);
    return { at, tags, fields: point.fields };
  },
};

export async function headingsOfPoints(batches: AsyncIterable<string[]>): Promise<FileHeading[]> {
  const found = new Map<string, FileHeading>();
  found.set("measurement", { name: "measurement", tag: "measurement" });
  for await (const lines of batches) {
    for (const point of lines.map((line) => influxPoint(line.trim()))) {
      for (const [name] of point?.tags ?? []) found.set(name, { name, tag: name.toLowerCase() });
      for (const [name] of point?.fields ?? []) found.set(name, { name });
    }
  }
  return [...found.values()];
}

export function isLineProtocol(sample: readonly string[]): boolean {
  return sample.some((line) =>
    /^# D[DM]L/.test(line) || !NO_POINT.test(line) && influxPoint(line.trim()) !== undefined
  );
}
