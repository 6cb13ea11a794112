// Gives the mean in a measurement's legend, and says what it assumes.
import { withUnit } from "../../src/topics/descriptions.ts";
import { type Content, h } from "../dom.ts";
import { meanOf, type Trace } from "./traces.ts";

export const MEAN_LABELS = {
  exact: "mean",
  estimate: "mean (estimate)",
  readings: "mean of readings",
};

/** A smaller share of the time, or of a mean, is not worth a note. */
const NOTABLE_SHARE = 0.05;

function weightedMean(parts: readonly { mean: number; weight: number }[]): number {
  const all = parts.reduce((sum, { weight }) => sum + weight, 0);
  return parts.reduce((sum, { mean, weight }) => sum + mean * weight, 0) / all;
}

function meanOfReadings(traces: readonly Trace[]): number {
  return weightedMean(traces.flatMap(({ points, totals }) => {
    // Thinned points have every peak, but not the count and the mean.
    if (totals?.avg !== undefined && !totals.ms) return { mean: totals.avg, weight: totals.count };
    return points.map(({ sum, count }) => ({ mean: sum / count, weight: count }));
  }));
}

/** Several lines count by their times if all have a mean over time, and else by their readings. */
export function legendMean(traces: readonly Trace[]): number {
  return meanOf(traces) === "readings"
    ? meanOfReadings(traces)
    : weightedMean(traces.map(({ totals }) => ({ mean: totals!.avg!, weight: totals!.ms! })));
}

/**
 * Rows cannot tell a device that idles from one that is off the air, but its owner can. So the note
 * gives the mean of readings wherever that is another figure.
 */
export function meanNote(traces: readonly Trace[], format: (mean: number) => string): Content {
  if (meanOf(traces) === "readings") return undefined;
  const [ms, gapMs, silentMs] = (["ms", "gapMs", "silentMs"] as const)
    .map((key) => traces.reduce((sum, { totals }) => sum + (totals?.[key] ?? 0), 0));
  const [gaps, silences] = [gapMs, silentMs].map((part) => part / (ms + gapMs));
  const percent = (share: number) => `${Math.floor(100 * share)}%`;
  const [mean, ofReadings] = [legendMean(traces), meanOfReadings(traces)];
  const differs = Math.abs(mean - ofReadings) > NOTABLE_SHARE * Math.abs(ofReadings) &&
    format(mean) !== format(ofReadings);
  const figure = withUnit(format(ofReadings), traces[0].description?.unit);
  const sentences = [
    gaps > NOTABLE_SHARE && `The mean leaves out gaps, which are ${percent(gaps)} of the time.`,
    differs &&
    (silences > NOTABLE_SHARE
      ? `The mean holds the last value through silences, which are ${percent(silences)} of the ` +
        `time. If the device was off the air then, go by the mean of readings, which is ${figure}.`
      : `The mean is over time. That of the readings is ${figure}.`),
  ].filter(Boolean);
  return sentences.length > 0 && h("p.about", null, sentences.join(" "));
}
