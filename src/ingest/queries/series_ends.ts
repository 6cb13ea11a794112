/**
 * Ends each series of `changes` with the row that `last` answers with, where a Will decides that. The
 * Will moves to its time of receipt. Another row keeps its place, and is repeated at the end.
 */
import type { Cell, IngestScan, ScannedRow } from "../../storage/contract/ingest.ts";
import { type AfterWills, MOST_OUTDATED } from "../facts/after_wills.ts";
import type { KnownWill, TableWills } from "../facts/known_wills.ts";
import { sparkplugSender } from "../facts/sender.ts";
import type { EarlyRowWatcher, NewestRows } from "./collectors.ts";
import type { AnswerRow } from "./query.ts";
import type { ResultMemory } from "./result_memory.ts";
import { compareGroups, Groups } from "./tally.ts";

/** The places of a series' two newest rows in `NewestRows`. */
export const [NEWEST, NEWEST_BEFORE] = [0, 1];

/** Applies those Wills that `only` accepts to a scan for last values. */
export type ApplyWills = (
  scan: IngestScan,
  only?: (will: KnownWill) => boolean,
) => Promise<AfterWills | undefined>;

interface SeriesEnd {
  /** The ids of the Wills that leave the places of their own times. */
  readonly moved: number[];
  /** It is absent if the Will has moved out of the range. */
  row?: { readonly receivedAt: number; readonly value: Cell };
}

export class SeriesEnds implements EarlyRowWatcher {
  /** It is 0 if only outdated NDEATHs bear on the query. */
  readonly lastEarlyId: number;
  readonly #ends = new Groups<SeriesEnd>(() => ({ moved: [] }));
  /** The Wills that were their series' last rows before the range, and have moved on from there. */
  readonly #formerStarts: number[] = [];

  /**
   * @param within judges as `last` does with the query's `to`
   * @param across judges without `to`, for the Wills whose two times lie on either side of it
   */
  private constructor(
    private readonly asked: IngestScan,
    private readonly wills: TableWills,
    private readonly within: AfterWills,
    private readonly across: AfterWills | undefined,
  ) {
    this.lastEarlyId = Math.max(within.lastEarlyId, across?.lastEarlyId ?? 0);
  }

  /** Returns undefined if no Will can change the answer. */
  static async of(
    asked: IngestScan,
    by: readonly string[],
    wills: TableWills,
    apply: ApplyWills,
  ): Promise<SeriesEnds | undefined> {
    const last = { ...asked, from: undefined, newestBy: by };
    const within = await apply(last);
    if (within === undefined) return undefined;
    const across = asked.to === undefined
      ? undefined
      : await apply({ ...within.scan, to: undefined }, (will) => liesAcrossEnd(will, asked));
    return new SeriesEnds(asked, wills, within, across);
  }

  /** The query's scan, without the outdated NDEATHs. */
  get scan(): IngestScan {
    return { ...this.asked, exceptIds: this.within.scan.exceptIds };
  }

  watch(newest: readonly ScannedRow[], scan: number): void {
    this.within.watch(newest, scan);
    this.across?.watch(newest, scan);
  }

  /** Call it when the scans have ended. */
  async finish(newest: ResultMemory<ScannedRow[], NewestRows>): Promise<void> {
    await this.within.finish();
    await this.across?.finish();
    const byId = new Map(this.wills.all.values().map((will) => [will.id, will]));
    for await (const entries of await newest.finish()) {
      for (const [group, , , rows] of entries) this.#judge(group, rows, byId);
    }
  }

  /** Yields the scans that find the rows with which series begin in place of a Will. */
  *scansForStarts(before: IngestScan): Iterable<IngestScan> {
    for (let i = 0; i < this.#formerStarts.length; i += MOST_OUTDATED) {
      const ids = this.#formerStarts.slice(i, i + MOST_OUTDATED);
      yield { ...before, exceptIds: [...before.exceptIds ?? [], ...ids] };
    }
  }

  /** @param batches rows that are sorted by series and time. Their last cell, the id, is dropped. */
  async *placed(batches: AsyncIterable<readonly AnswerRow[]>): AsyncIterable<readonly AnswerRow[]> {
    let series: { readonly group: Cell[]; readonly end?: SeriesEnd; time: number } | undefined;
    // A device's clock may be ahead, and the times of a series never go back.
    const endOfSeries = (): AnswerRow[] =>
      series?.end?.row
        ? [[
          Math.max(series.end.row.receivedAt, series.time),
          ...series.group,
          series.end.row.value,
        ]]
        : [];
    for await (const rows of batches) {
      const placed: AnswerRow[] = [];
      for (const row of rows) {
        const group = row.slice(1, -2);
        if (series === undefined || compareGroups(series.group, group) !== 0) {
          placed.push(...endOfSeries());
          series = { group, end: this.#ends.find(group), time: -Infinity };
        }
        if (series.end?.moved.includes(Number(row.at(-1)))) continue;
        series.time = row[0];
        placed.push([row[0], ...group, row.at(-2)!]);
      }
      yield placed;
    }
    yield endOfSeries();
  }

  #judge(
    group: readonly Cell[],
    { [NEWEST]: newest, [NEWEST_BEFORE]: start }: readonly (ScannedRow | undefined)[],
    wills: ReadonlyMap<number | undefined, KnownWill>,
  ): void {
    const { from = -Infinity, to = Infinity } = this.asked;
    for (const judge of this.across ? [this.within, this.across] : [this.within]) {
      const arrival = judge.lastArrival(group, newest!);
      const row = arrival ?? newest!;
      const will = wills.get(row[0]);
      const isAcross = will !== undefined && liesAcrossEnd(will, this.asked);
      if (isAcross !== (judge === this.across)) continue;
      if (row[0] === newest![0] && (will === undefined || isDeviceDeath(will))) continue;
      const receivedAt = will?.receivedAt ?? row[1];
      const end = this.#ends.of(group);
      if (receivedAt < to) end.row = { receivedAt, value: row[2 + group.length] };
      if (will === undefined || end.moved.includes(row[0])) continue;
      end.moved.push(row[0]);
      if (row[0] === start?.[0] && Math.max(receivedAt, newest![1]) >= from) {
        this.#formerStarts.push(row[0]);
      }
    }
  }
}

/** Returns true if `to` lies between a Will's own time and its receipt. */
function liesAcrossEnd(will: KnownWill, { time, to = Infinity }: IngestScan): boolean {
  const own = will.cell(time);
  return will.note.kind !== "outdated" && own !== undefined &&
    (Number(own) < to) !== (will.receivedAt < to);
}

/** A node dates a DDEATH when the device dies, so one that is in order has the better time. */
function isDeviceDeath({ note, topic }: KnownWill): boolean {
  const [own, ofNode] = sparkplugSender(topic)?.deaths ?? [];
  return note.kind === "death" && own !== ofNode;
}
