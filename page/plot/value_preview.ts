// Shows what a description would make of the last value and of the limits on it.
import { shownText, type ValueDescription } from "../../src/topics/descriptions.ts";
import { type Content, h } from "../dom.ts";
import { inHeadline } from "../figures.ts";
import { shownState } from "./described.ts";
import type { PlotSource } from "./plot.ts";
import { type Watcher, watchersOf } from "./watchers.ts";

/** Further limits are folded, so that the preview leaves room for the form on a phone. */
const MOST_LIMITS = 4;

function reading(about: ValueDescription, raw: string | number): Content {
  const shown = typeof raw === "number"
    ? shownText(about, raw, inHeadline)
    : shownState(about, raw);
  return h("strong", null, shown);
}

function isImplausible(
  { plausible: [lowest, highest] = [null, null] }: ValueDescription,
  raw: number,
): boolean {
  return raw < (lowest ?? raw) || raw > (highest ?? raw);
}

function lastValue(about: ValueDescription, raw: string | number | undefined): Content {
  return raw !== undefined && h(
    "p",
    null,
    [`The last value, ${raw}, reads `, reading(about, raw), "."],
    isImplausible(about, Number(raw)) &&
      h("strong.bad", null, " The next like it would not count."),
  );
}

function limitLines(about: ValueDescription, rule: Watcher): Content[] {
  const { name, title = name, above, below, equals, not_equals } = rule;
  const [lowest, highest] = about.plausible ?? [];
  const limits = [
    ["above", above, above! >= (highest ?? Infinity)],
    ["below", below, below! <= (lowest ?? -Infinity)],
    ["at", equals, isImplausible(about, Number(equals))],
    ["unless it is", not_equals, false],
  ] as const;
  return limits.flatMap(([word, raw, isBeyond]) =>
    raw === undefined ? [] : h(
      "p",
      null,
      [`${title} fires ${word} `, reading(about, raw), `, which is ${raw} as sent.`],
      isBeyond && h("strong.bad", null, " No plausible value would do that."),
    )
  );
}

/** The last value of another device or tag that the entry would describe. */
export type OtherValue = readonly [name: string, raw: string | number];

function otherValues(about: ValueDescription, others: readonly OtherValue[]): Content {
  if (others.length === 0) return undefined;
  const lost = others.filter(([, raw]) => isImplausible(about, Number(raw)));
  const [name, raw] = lost[0] ?? others[0];
  return h(
    "p",
    null,
    [`It also describes ${others.length > 1 ? `${others.length} others, such as ` : ""}`],
    [h("bdi", null, name), ", which reads ", reading(about, raw), "."],
    lost.length > 0 && h("strong.bad", null, " The next like that would not count."),
  );
}

/** @param last the last value, as it was sent */
export function valuePreview(
  about: ValueDescription,
  source: PlotSource,
  last: string | number | undefined,
  others: readonly OtherValue[],
): Content {
  const limits = watchersOf(source).flatMap((rule) => limitLines(about, rule));
  const more = limits.slice(MOST_LIMITS);
  return h(
    "div",
    { key: "preview", id: "value-preview", role: "status" },
    lastValue(about, last),
    otherValues(about, others),
    limits.slice(0, MOST_LIMITS),
    more.length > 0 && h("details", null, h("summary", null, `${more.length} more`), more),
  );
}
