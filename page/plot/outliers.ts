// Finds the lone readings that would flatten a plot. Where it cannot tell, a reading stays in.
import { bucketPoint, type TracePoint } from "./traces.ts";

/** A line with more outliers than this has peaks by nature. */
const MOST_OUTLIERS = 6;

/** A line with fewer points does not show which readings or pauses are usual. */
export const FEWEST_POINTS = 6;

type Extent = Pick<TracePoint, "min" | "max">;

export interface Outlier {
  readonly point: TracePoint;
  readonly value: number;
  readonly isHigh: boolean;
  /** The other readings of the bucket, if it has any, and the bounds that they must lie in. */
  readonly rest: readonly TracePoint[];
  readonly bounds: Extent;
}

const isWithin = (inner: Extent, { min, max }: Extent) => inner.min >= min && inner.max <= max;

export function extentOf(all: readonly Extent[]): Extent {
  return {
    min: all.reduce((least, { min }) => Math.min(least, min), Infinity),
    max: all.reduce((most, { max }) => Math.max(most, max), -Infinity),
  };
}

function widened({ min, max }: Extent): Extent {
  const room = 3 * Math.max(max - min, Math.abs(max) / 10);
  return { min: min - room, max: max + room };
}

/** Parts a point's highest or lowest reading from its others. */
function parted(point: TracePoint, isHigh: boolean): Outlier {
  const { at, count, sum, min, max, others } = point;
  const [value, opposite] = isHigh ? [max, min] : [min, max];
  if (count === 1) return { point, value, isHigh, rest: [], bounds: extentOf([]) };
  if (others?.count === count - 1) return { point, value, isHigh, rest: [others], bounds: others };
  // A second reading lies furthest out if all others are at the opposite end. The sum is rounded.
  const furthest = sum - value - (count - 2) * opposite + (value - opposite) * count * 1e-15;
  const mean = (sum - value) / (count - 1);
  const rest = [{ ...bucketPoint(at, [opposite, mean]), value: mean }];
  return { point, value, isHigh, rest, bounds: bucketPoint(at, [opposite, furthest]) };
}

/** Returns the unusual points among usual ones. The first and last may be part of more. */
function peaksOf(points: readonly TracePoint[]): (Outlier & { isLone: boolean })[] {
  if (points.length < FEWEST_POINTS) return [];
  const quarter = Math.floor(points.length / 4);
  const usual = widened({
    min: points.map(({ min }) => min).sort((a, b) => a - b)[quarter],
    max: points.map(({ max }) => max).sort((a, b) => b - a)[quarter],
  });
  const isUsual = points.map((point) => isWithin(point, usual));
  return points.filter((_, i) => isUsual[i - 1] && !isUsual[i] && isUsual[i + 1])
    .map((point) => parted(point, point.max > usual.max))
    .map((peak) => ({ ...peak, isLone: isWithin(peak.bounds, usual) }));
}

/** Returns the peaks whose figures fit a lone reading as well as a short excursion. */
export function doubtfulPeaks(points: readonly TracePoint[]): Outlier[] {
  const doubtful = peaksOf(points).filter(({ isLone }) => !isLone);
  return doubtful.length > MOST_OUTLIERS ? [] : doubtful;
}

/** Returns each line's outliers, and the extent of all other readings. */
export function scaleOf(lines: readonly { points: readonly TracePoint[]; showsAll?: boolean }[]) {
  const without = (outliers: readonly Outlier[][]) => {
    const bounds = new Map(outliers.flat().map(({ point, bounds }) => [point, bounds]));
    return extentOf(lines.flatMap(({ points }) => points.map((each) => bounds.get(each) ?? each)));
  };
  const lone = lines.map(({ points, showsAll }) =>
    showsAll ? [] : peaksOf(points).filter(({ isLone }) => isLone)
  );
  const near = widened(without(lone));
  const outliers = lone.map((own) => own.filter(({ point }) => !isWithin(point, near)))
    .map((own) => own.length > MOST_OUTLIERS || near.min === near.max ? [] : own);
  return { outliers, extent: without(outliers) };
}
