// Asks about single buckets of a table's plot, where their own figures leave a doubt.
import { type Cells, type QueryAnswer, timeOf } from "../open_table.ts";
import { askInTime, type Query, RouteError, withQuery } from "../state.ts";
import { doubtfulBars, gapUnit } from "./carried_use.ts";
import type { HeldReading } from "./mean_over_time.ts";
import { doubtfulPeaks } from "./outliers.ts";
import { DAY_MS, HOUR_MS, startOf } from "./plot.ts";
import type { SeriesPlan } from "./series_plan.ts";
import type { Trace, TracePoint } from "./traces.ts";

/** The value before a plot is sought this far back. */
const LOOK_BACK_MS = 31 * DAY_MS;

export class BucketChecks {
  /** The answers are kept, so that an update does not ask again. */
  readonly #answers = new Map<string, QueryAnswer | undefined>();

  /** @param query the query of the whole plot */
  constructor(
    private readonly plan: SeriesPlan,
    private readonly query: Query,
    private readonly field: string,
    private readonly tracesIn: (answer: QueryAnswer) => Trace[],
  ) {}

  /** Reads each doubtful bucket again without its peak, which shows whether that is one reading. */
  async withPeaks(trace: Trace): Promise<Trace> {
    const { ms } = this.plan;
    const checked = new Map<TracePoint, TracePoint>();
    for (const { point, value, isHigh } of doubtfulPeaks(trace.points)) {
      const answer = await this.#ask({
        ...trace.rows,
        from: point.start,
        // A long bucket gains an hour when the clocks go back.
        to: point.start! + ms + (ms > HOUR_MS ? HOUR_MS : 0),
        [`${this.field}.${isHigh ? "lt" : "gt"}`]: value,
      });
      const others = this.#pointsOf(trace, answer).find(({ start }) => start === point.start);
      checked.set(point, { ...point, others });
    }
    return { ...trace, points: trace.points.map((point) => checked.get(point) ?? point) };
  }

  /** Asks whether the hour or day before each doubtful bar of a counter has readings. */
  async withGaps(trace: Trace): Promise<Trace> {
    const { per = "day" } = this.plan;
    const afterGaps = new Set<TracePoint>();
    for (const bar of doubtfulBars(trace.points, per)) {
      const answer = await this.#ask({
        from: bar.start! - (bar.at - startOf(gapUnit(per), bar.at, -1)),
        to: bar.start,
        every: per === "hour" ? "1h" : "1d",
        figures: "count",
      });
      const isWhole = answer !== undefined && !answer.notes_on?.retention?.length;
      if (isWhole && this.#pointsOf(trace, answer).length === 0) afterGaps.add(bar);
    }
    const points = trace.points.map((bar) => ({ ...bar, followsGap: afterGaps.has(bar) }));
    return { ...trace, points };
  }

  /**
   * Returns each line's last reading before the plot, which begins at about `from`.
   * @param hasRows false if only a rollup can still have it
   */
  async readingsBefore(
    from: number,
    hasRows: boolean,
    nameOf: (row: Cells) => string,
  ): Promise<Map<string, HeldReading>> {
    const { plan: { route, ms }, query, field } = this;
    const span = { from: Math.floor((from - LOOK_BACK_MS) / DAY_MS) * DAY_MS, to: query.from };
    const answer = await (hasRows
      ? this.#ask(
        { ...span, every: undefined, figures: undefined },
        route.replace(/series$/, "last"),
      )
      : this.#ask({ ...span, ...ms < HOUR_MS && { every: "1h" }, figures: "last,last_at" }));
    return new Map(
      answer?.rows.flatMap((row) => {
        const last = row[hasRows ? field : `${field}_last`];
        const at = hasRows ? timeOf(row) : Number(row[`${field}_last_at`]);
        return typeof last === "number" ? [[nameOf(row), { at, last }]] : [];
      }),
    );
  }

  #pointsOf(trace: Trace, answer: QueryAnswer | undefined): readonly TracePoint[] {
    return (answer && this.tracesIn(answer).find(({ name }) => name === trace.name))?.points ?? [];
  }

  async #ask(query: Query, path = this.plan.route): Promise<QueryAnswer | undefined> {
    const route = withQuery(path, { ...this.query, ...query });
    if (this.#answers.has(route)) return this.#answers.get(route);
    const answer = await askInTime<QueryAnswer>(route).catch((error) => {
      if (!(error instanceof RouteError)) throw error;
      // Without an answer a peak stays on the scale, a bar unmarked, and a mean begins at the
      // first reading. No value is missing.
      return undefined;
    });
    this.#answers.set(route, answer);
    return answer;
  }
}
