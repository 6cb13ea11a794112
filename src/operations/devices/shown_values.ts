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
import { resultOf } from "./announced/formula.ts";
import { type FoundValue, keyOf, rankOfAnnounced } from "./announced/line_values.ts";
import {
  binaryOf,
  describedAs,
  describesValue,
  hazardOf,
  isMain,
  isNumeric,
  isOfBattery,
  scalesValue,
} from "./announced/meaning.ts";
import { batteryOf, isAboutBattery } from "./battery.ts";
import { levelsOf, sharedDepth } from "./levels.ts";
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

export interface LineValue extends FoundValue, Ranked {
  /** What is described, or else announced. */
  readonly about: ValueDescription | undefined;
  readonly isFolded: boolean;
}

function descriptionOf(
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

function labelled(
  line: DeviceLine,
  descriptions: Descriptions,
  pairs: readonly (readonly [DeviceSource, LastValue])[],
) {
  const found = pairs.map(([source, last]): FoundValue => (
    { source, last, own: descriptionOf(descriptions, source, last) }
  ));
  return (line.announced?.label(found) ?? found).map((each) => {
    const { source, last, own, announced } = each;
    const key = announced ? keyOf(announced) : fieldName(source.topic, last.field);
    return { ...each, key, about: announced ? describedAs(announced, own) : own };
  });
}

type NamedValue = ReturnType<typeof labelled>[number];

function isOn({ announced, last: { value }, own }: NamedValue): boolean {
  return value !== null && binaryOf(announced!, value, own)?.isOn === true;
}

function reportsHazard(value: NamedValue): boolean {
  const { announced, key, last } = value;
  const binary = announced && last.value !== null && binaryOf(announced, last.value, value.own);
  return binary ? binary.isOn && hazardOf(announced) !== undefined : isHazard(key, last);
}

/** Sets what a line's values say of its battery and of hazards. */
export function readSigns(line: DeviceLine, descriptions: Descriptions): void {
  const pairs = line.sources.flatMap((source) =>
    (line.announced?.signsOf(source) ?? source.signs).map((last) => [source, last] as const)
  );
  const signs = labelled(line, descriptions, pairs);
  line.hasHazard = signs.some(reportsHazard);
  const battery = batteryOf(signs.flatMap((sign) => {
    const { announced, key, last, about = {} } = sign;
    if (!announced || !isOfBattery(announced)) {
      return isAboutBattery(key) && announced?.formula.form !== "unknown"
        ? [[key, last, about]]
        : [];
    }
    return announced.binary
      ? [["battery_low", { ...last, value: isOn(sign) }, about]]
      : [["battery", last, about]];
  }));
  line.battery = line.announced?.storesEnergy ? { ...battery, isLow: false } : battery;
}

/** Returns the line's values, with the most wanted first. */
export function valuesOf(line: DeviceLine, descriptions: Descriptions): LineValue[] {
  // The order in which topics were heard must not decide between values of one rank.
  const sources = line.sources.slice(0, MOST_SOURCES).sort((a, b) => a.topic < b.topic ? -1 : 1);
  const isAnnounced = line.devices.some(({ name, values }) => name && values.some(isMain));
  return labelled(line, descriptions, currentValues(sources)).map((value) => {
    const { source, last, key, own, announced } = value;
    const fires = line.alerts.some(({ topic, value_column }) =>
      value_column !== undefined &&
      readSparkplugTopic(topic).sender === readSparkplugTopic(source.topic).sender &&
      [last.field, last.place?.column ?? ""].some((each) => isSameField(each, value_column))
    );
    // One probe of a living device may have stopped.
    const isStale = line.heardMs - source.atMs! > (source.silentAfterMs ?? Infinity);
    const isFolded = !describesValue(own) &&
      (announced ? !isMain(announced) : isAnnounced) && !isAboutBattery(key);
    const guessed = Math.max(
      announced ? rankOfAnnounced(announced, last) : rankOf(key, last),
      isStale || isFolded ? Rank.Sideline : 0,
    );
    const isDescribed = !announced && (own?.name ?? own?.unit ?? own?.labels) !== undefined &&
      guessed < Rank.Sideline;
    const rank = fires && guessed < Rank.Label || reportsHazard(value)
      ? Rank.Firing
      : isDescribed
      ? Math.min(guessed, Rank.Described)
      : guessed;
    return { ...value, rank, isFolded: isFolded && rank > Rank.Firing };
  }).sort((a, b) => Number(a.isFolded) - Number(b.isFolded) || byRank(a, b));
}

/** @param shared how many levels to leave out of a topic that the line's id does not begin */
function pathOf(id: string, shared: number, { source: { topic, by }, last: { field } }: LineValue) {
  const levels = levelsOf(topic);
  const isBelow = `${levels.join("/")}/`.startsWith(`${id}/`);
  const isOwn = by !== undefined || readSparkplugTopic(topic).kind !== undefined;
  const path = [
    ...isOwn ? [] : levels.slice(
      isBelow
        ? id.split("/").length
        : Math.min(shared, levels.length - Number(field === BARE_FIELD)),
    ),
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

/** Returns the value as the route gives it, with its unit or its word. */
export function readingOf({ announced, own, about, last: { value: raw } }: LineValue) {
  if (!announced || raw === null) return converted(about, raw);
  const binary = binaryOf(announced, raw, own);
  if (binary) return { value: binary.isOn, unit: null, label: binary.label };
  if (isNumeric(announced)) {
    return converted(about, isStateValue(raw) && labelOf(about, raw) === undefined ? null : raw);
  }
  const { formula } = announced;
  const isWord = !announced.binary && !scalesValue(own) && formula.form !== "raw";
  return converted(isWord ? undefined : about, isWord ? resultOf(formula, raw) ?? raw : raw);
}

/** Returns the values as the route gives them. */
export function shownValues(line: DeviceLine, values: readonly LineValue[]) {
  const topics = line.announced ? values.map(({ source }) => source.topic) : [];
  const shared = topics.length > 0 ? sharedDepth(topics) : 0;
  const names = atOnce(shortNames(values.map((each) => pathOf(line.id, shared, each))));
  const worstMain = Math.max(Rank.Favourite, values[0]?.rank ?? 0);
  return values.map((value, i) => {
    const { source, last, own, about, rank, isFolded } = value;
    return {
      name: about?.name ?? names[i],
      ...readingOf(value),
      // Plots know only what `values` says.
      ...!scalesValue(own) && { scale: about?.scale, offset: about?.offset },
      main: i === 0
        ? rank < Rank.Sideline
        : i < MOST_MAIN && rank <= Math.min(worstMain, Rank.Counter),
      diagnostic: isFolded || undefined,
      hazard: reportsHazard(value) || undefined,
      topic: source.topic,
      field: last.field === BARE_FIELD ? "" : last.field,
      at: new Date(last.atMs),
      ...last.place,
      by: source.by,
    };
  });
}
