// What the three kinds of plots have in common.
import type { Curve } from "../chart.ts";
import type { Content } from "../dom.ts";
import type { measured } from "../figures.ts";
import type { PlotSource } from "./plot.ts";
import type { SourceData, Trace } from "./traces.ts";

/** A device of one source, as the legend lists it. */
export interface PlotLine {
  readonly label: string;
  readonly name: string;
  readonly source: PlotSource;
  /** The index of `source` in the plot. */
  readonly index: number;
  readonly data: SourceData;
  /** The number of the colour, or -1 for a hidden line. */
  readonly colour: number;
}

export type DrawnLine = PlotLine & { readonly trace: Trace };

export type TimeSpan = Pick<Curve, "from" | "to">;

/** One chart with its figures. `at` is the time that the pointer is on. */
export interface Picture {
  readonly curve: Curve;
  /** The labels and texts of the figures above the chart. */
  readonly figures: readonly (readonly [label: string, text: string])[];
  /** Returns what the readings are, such as "last value". */
  caption(at: number | undefined): string;
  reading(line: DrawnLine, at: number | undefined, format: typeof measured): string;
  /** A timeline has these in place of the readings and the legend of lines. */
  readonly headline?: string;
  readonly legend?: Content;
  /** Explains a mark in the chart, also on a pin. */
  readonly note?: string;
  /** This stands below the chart of a large plot. */
  readonly below?: Content;
}
