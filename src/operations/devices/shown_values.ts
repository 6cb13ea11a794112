/** Names, converts and orders the values of one line. */
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";
import { atOnce } from "../../platform/async/steps.ts";
import {
  BARE_FIELD,
  type Descriptions,
  isSameField,
  labelOf,
  shownNumber,
  TAG_NAMES,
  type ValueDescription,
} from "../../topics/descriptions.ts";
import { isStateValue, numberOf, type PayloadValue } from "../topics/values.ts";
import { levelsOf } from "./levels.ts";
import type { DeviceLine } from "./line.ts";
import { isOnlyStatus } from "./message.ts";
import { shortNames } from "./names.ts";
import { byRank, fieldName, Rank, type Ranked, rankOf } from "./ranking.ts";
import { isHazard } from "./signs.ts";
import type { DeviceSource, LastValue } from "./source.ts";

/** A line shows no more values, and a second one only if it is of a wanted kind. */
const MOST_MAIN = 2;

/** The values of a device's further topics are left out. */
const MOST_SOURCES = 300;

export interface LineValue extends Ranked {
  readonly source: DeviceSource;
  readonly last: LastValue;
  readonly about: ValueDescription | undefined;
}

export function descriptionOf(
  descriptions: Descriptions,
  source: DeviceSource,
  { field }: LastValue,
): ValueDescription | undefined {
  const entries = descriptions.covering(source.topic);
  if (entries.length === 0) return undefined;
  // A device that is alone on its topic may still name itself in its messages.
  const names = !entries.some(({ by }) => by !== undefined) ? [] : [
    ...Object.values(source.named ?? {}),
    ...source.values().filter((each) => TAG_NAMES.includes(each.field)).map(({ value }) => value),
  ];
  return descriptions.of(source.topic, field, names.map(String))[0];
}

/** A birth's value counts only if no unread data may have changed it. */
function currentValues(sources: readonly DeviceSource[]): [DeviceSource, LastValue][] {
  const kindOf = ({ topic }: DeviceSource) => readSparkplugTopic(topic).kind;
  const unreadBeforeMs = sources.find((each) => kindOf(each) === "DATA")?.unreadBeforeMs ?? 0;
  const current = new Map<string, [DeviceSource, LastValue]>();
  for (
    const source of sources.toSorted((a, b) =>
      Number(kindOf(a) === "DATA") - Number(kindOf(b) === "DATA")
    )
  ) {
    const { kind, sender } = readSparkplugTopic(source.topic);
    if (kind === "DEATH" || kind === "BIRTH" && source.atMs! < unreadBeforeMs) continue;
    if (isOnlyStatus(source.traits)) continue;
    for (const last of source.values()) {
      if (Object.keys(source.named ?? {}).some((column) => isSameField(column, last.field))) {
        continue;
      }
      const key = JSON.stringify([sender, source.by, last.field]);
      if ((current.get(key)?.[1].atMs ?? -Infinity) <= last.atMs) current.set(key, [source, last]);
    }
  }
  return [...current.values()];
}

/** Returns the line's values, with the most wanted first. */
export function valuesOf(line: DeviceLine, descriptions: Descriptions): LineValue[] {
  // The order in which topics were heard must not decide between values of one rank.
  const sources = line.sources.slice(0, MOST_SOURCES).sort((a, b) => a.topic < b.topic ? -1 : 1);
  return currentValues(sources).map(([source, last]) => {
    const key = fieldName(source.topic, last.field);
    const about = descriptionOf(descriptions, source, last);
    const fires = line.alerts.some(({ topic, value_column }) =>
      value_column !== undefined &&
      readSparkplugTopic(topic).sender === readSparkplugTopic(source.topic).sender &&
      [last.field, last.place?.column ?? ""].some((each) => isSameField(each, value_column))
    );
    // One probe of a living device may have stopped.
    const isStale = line.heardMs - source.atMs! > (source.silentAfterMs ?? Infinity);
    const guessed = Math.max(rankOf(key, last), isStale ? Rank.Sideline : 0);
    const isDescribed = (about?.name ?? about?.unit ?? about?.labels) !== undefined &&
      guessed < Rank.Sideline;
    const rank = fires && guessed < Rank.Label || isHazard(key, last)
      ? Rank.Firing
      : isDescribed
      ? Math.min(guessed, Rank.Described)
      : guessed;
    return { source, last, about, key, rank };
  }).sort(byRank);
}

function pathOf({ id }: DeviceLine, { source: { topic, by }, last: { field } }: LineValue) {
  const levels = levelsOf(topic);
  const isBelow = `${levels.join("/")}/`.startsWith(`${id}/`);
  const isOwn = by !== undefined || readSparkplugTopic(topic).kind !== undefined;
  const path = [
    ...isOwn ? [] : levels.slice(isBelow ? id.split("/").length : 0),
    ...field === BARE_FIELD
      ? []
      : field.match(/(\[[^\]]*\]|[^.])+/g)?.map((part) => part.replace(/^values\[(.+)\]$/, "$1")) ??
        [],
  ];
  return path.length > 0 ? path : ["value"];
}

function converted(about: ValueDescription | undefined, raw: PayloadValue | null) {
  if (raw === null) return { value: null, unit: null, label: "invalid" };
  const number = isStateValue(raw) ? undefined : numberOf(raw);
  const label = labelOf(about, raw);
  return number === undefined
    ? { value: /^(true|false)$/.test(`${raw}`) ? `${raw}` === "true" : raw, unit: null, label }
    : { value: shownNumber(about, number), unit: about?.unit ?? null, label };
}

/** Returns the values as the route gives them. */
export function shownValues(line: DeviceLine, values: readonly LineValue[]) {
  const names = atOnce(shortNames(values.map((each) => pathOf(line, each))));
  const worstMain = Math.max(Rank.Favourite, values[0]?.rank ?? 0);
  return values.map(({ source, last, about, key, rank }, i) => ({
    name: about?.name ?? names[i],
    ...converted(about, last.value),
    main: i === 0
      ? rank < Rank.Sideline
      : i < MOST_MAIN && rank <= Math.min(worstMain, Rank.Counter),
    hazard: isHazard(key, last) || undefined,
    topic: source.topic,
    field: last.field === BARE_FIELD ? "" : last.field,
    at: new Date(last.atMs),
    ...last.place,
    by: source.by,
  }));
}
