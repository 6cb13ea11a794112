// Saves what a plot shows as a file for a spreadsheet, with a row for each time.
import { csvHeader, csvLine, csvTime } from "../../src/operations/tables/csv.ts";
import { isLabel } from "../../src/operations/topics/measurements.ts";
import { saveCsv, SPREADSHEET } from "../dialogs.ts";
import { type Content, h } from "../dom.ts";
import { localTime } from "../figures.ts";
import type { DrawnLine } from "./picture.ts";
import { UNKNOWN } from "./silences.ts";
import type { SourceData, StateChange, Trace } from "./traces.ts";

type ExportColumn = readonly [
  name: string,
  cells: readonly (readonly [at: number, cell: string | number])[],
  mayBeNumber?: boolean,
];

/** Adds the start and the end of each silence. Its start follows the last reading. */
function withSilences({ changes, silences = [] }: Trace): StateChange[] {
  const stateAt = (time: number) => changes.findLast(([at]) => at <= time)?.[1] ?? UNKNOWN;
  return [
    ...changes,
    ...silences.flatMap(({ from, to }): StateChange[] =>
      to === Infinity ? [[from + 1, UNKNOWN]] : [[from + 1, UNKNOWN], [to, stateAt(to)]]
    ),
  ];
}

function columnsOf(
  { name, data: { kind, field, bucketMs, per }, trace }: DrawnLine,
): ExportColumn[] {
  const { name: value = field, unit } = trace.description ?? {};
  const column = (suffix: string, figure: "value" | "min" | "max"): ExportColumn => [
    `${name} ${value}${suffix}${unit ? ` (${unit})` : ""}`,
    // Sums and means have the noise of binary arithmetic in their last digits.
    trace.points.map((
      point,
    ) => [
      point.at,
      Number(point[figure].toPrecision(figure === "value" && (bucketMs || per) ? 12 : 15)),
    ]),
  ];
  if (kind === "state") return [[`${name} ${value}`, withSilences(trace), !isLabel(field)]];
  if (per) return [column(` per ${per}`, "value")];
  return bucketMs
    ? [column(" mean", "value"), column(" min", "min"), column(" max", "max")]
    : [column("", "value")];
}

function csvOf(lines: readonly DrawnLine[]): string {
  const columns = lines.flatMap(columnsOf);
  const rows = new Map<number, (string | number | undefined)[]>();
  columns.forEach(([, cells], i) => {
    for (const [at, cell] of cells) {
      if (!rows.has(at)) rows.set(at, columns.map(() => undefined));
      rows.get(at)![i] = cell;
    }
  });
  const texts = [...rows].sort(([a], [b]) => a - b)
    .map(([at, cells]) =>
      csvLine(
        [csvTime(localTime(at), SPREADSHEET), ...cells],
        SPREADSHEET,
        (i) => !!columns[i - 1]?.[2],
      )
    );
  return csvHeader(["time", ...columns.map(([name]) => name)], SPREADSHEET) + texts.join("");
}

/** @param marks the sentences on what the charts mark, which a file cannot show */
export function plotExportButton(
  lines: readonly DrawnLine[],
  all: readonly SourceData[],
  marks: readonly string[],
): Content {
  const onclick = () => {
    const hidden = all.flatMap(({ names }) => names).length > lines.length;
    const told = [
      ...all.flatMap(({ about, notes }) => [about, ...notes]),
      ...marks,
      hidden ? "It lacks the hidden lines." : "",
    ];
    const name = [lines[0]?.source.topic ?? lines[0]?.source.table, all[0].field].join(" ");
    saveCsv(new Blob([csvOf(lines)], { type: "text/csv" }), name, [...new Set(told)]);
  };
  return h("button", { key: "export", onclick }, "Export as CSV");
}
