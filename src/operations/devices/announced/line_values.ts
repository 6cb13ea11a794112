/** Finds the announced values of a line among the last values of its topics. */
import type { ValueDescription } from "../../../topics/descriptions.ts";
import { isFavourite, soundsLikeState } from "../../topics/measurements.ts";
import { isStateValue } from "../../topics/values.ts";
import { sharedDepth } from "../levels.ts";
import { fieldName, Rank } from "../ranking.ts";
import { isHazard } from "../signs.ts";
import type { DeviceSource, LastValue } from "../source.ts";
import type { AnnouncedValue, MessageField } from "./announcement.ts";
import type { DeviceIndex } from "./device_index.ts";
import { type AnnouncedDevice, placeKey } from "./joining.ts";
import { describesValue, hazardOf, isBinary, isOfBattery } from "./meaning.ts";

const DETECTED = /^(door|garage_door|window|opening|motion|occupancy|presence|vibration)$/;

export interface FoundValue {
  readonly source: DeviceSource;
  readonly last: LastValue;
  /** What the user has described. */
  readonly own: ValueDescription | undefined;
  readonly announced?: AnnouncedValue;
}

export class AnnouncedLine {
  readonly values: readonly AnnouncedValue[];
  /** A battery that powers a sensor is a diagnostic, or stands beside no power or energy. */
  readonly storesEnergy: boolean;

  /** @param devices those whose values the line shows */
  constructor(
    private readonly index: DeviceIndex,
    private readonly devices: readonly AnnouncedDevice[],
  ) {
    this.values = devices.flatMap(({ values }) => values);
    this.storesEnergy = this.values.some((value) => isOfBattery(value) && !value.isDiagnostic) &&
      this.values.some(({ unit = "" }) => /^k?Wh?$/.test(unit));
  }

  #placeOf({ source, last }: FoundValue): MessageField {
    return { topic: this.index.filterOf(source.topic) ?? source.topic, field: last.field };
  }

  /** Returns true for a setting, and for whatever else there is on a topic that devices share. */
  #isLeftOut(found: FoundValue): boolean {
    const { topic, field } = this.#placeOf(found);
    const keys = [field, field.split(/[.[]/)[0]].map((field) => placeKey({ topic, field }));
    return this.index.devicesOf(topic).some((device) =>
      !this.devices.includes(device) || keys.some((key) => device.settings.has(key))
    );
  }

  /** Returns the announced values in their order, and then the others that are shown. */
  label(found: readonly FoundValue[]): FoundValue[] {
    const byPlace = Map.groupBy(found, (each) => placeKey(this.#placeOf(each)));
    const used = new Set<FoundValue>();
    const labelled = this.values.flatMap((announced) => {
      const all = [announced, ...announced.echoes ?? []]
        .flatMap((place) => byPlace.get(placeKey(place)) ?? []);
      if (all.length === 0) return [];
      const newest = all.reduce((a, b) => b.last.atMs >= a.last.atMs ? b : a);
      // An echo stands in for the value that tables and descriptions name.
      const [first] = all;
      const isEcho = announced.echoes !== undefined;
      const last = isEcho ? { ...first.last, value: newest.last.value } : newest.last;
      const chosen = isEcho ? first : newest;
      // A field that the user has described is one value, whatever is announced.
      const isRepeat = used.has(chosen) && describesValue(chosen.own);
      for (const each of all) used.add(each);
      return isRepeat ? [] : { ...chosen, last, announced };
    });
    const matters = ({ source, last, own }: FoundValue) =>
      describesValue(own) || isHazard(fieldName(source.topic, last.field), last);
    const isShown = (each: FoundValue) =>
      !used.has(each) && (!this.#isLeftOut(each) || matters(each) && this.#isOwn(each));
    // A renamed Zigbee device has left its old values on a topic that is no longer announced.
    const newest = new Map(labelled.map(({ last }) => [last.field, last.atMs]));
    const isOld = ({ source, last, own }: FoundValue) =>
      describesValue(own) && last.atMs <= newest.get(last.field)! &&
      this.index.filterOf(source.topic) === undefined &&
      this.devices.some(({ isZigbee, topics }) =>
        isZigbee && sharedDepth([topics[0], source.topic]) > 0
      );
    return [...labelled, ...found.filter((each) => isShown(each) && !isOld(each))];
  }

  #isOwn({ source }: FoundValue): boolean {
    return this.index.devicesOf(source.topic).every((device) => this.devices.includes(device));
  }

  /** Returns the values of a source that may be about its battery or a hazard. */
  signsOf(source: DeviceSource): readonly LastValue[] {
    const filter = this.index.filterOf(source.topic);
    const fields = this.values
      .filter((value) => value.topic === filter && (isOfBattery(value) || hazardOf(value)))
      .map(({ field }) => field);
    const isKnown = (field: string) => source.signs.some((sign) => sign.field === field);
    if (fields.every(isKnown)) return source.signs;
    return source.values().filter(({ field }) => fields.includes(field) || isKnown(field));
  }
}

/** Returns the name by which values of one rank are ordered. */
export function keyOf({ class: own, topic, field, binary }: AnnouncedValue): string {
  return own !== undefined && !binary && isFavourite(own) ? own : fieldName(topic, field);
}

export function rankOfAnnounced(value: AnnouncedValue, { value: raw }: LastValue): number {
  if (value.isDiagnostic || isOfBattery(value)) return Rank.Sideline;
  if (isBinary(value)) {
    if (hazardOf(value) || DETECTED.test(value.class ?? "")) return Rank.Detected;
    return value.isSwitch ? Rank.State : Rank.Flag;
  }
  const key = keyOf(value);
  if (raw !== null && isStateValue(raw)) return soundsLikeState(key) ? Rank.State : Rank.Flag;
  if (value.kind === "counter") return Rank.Counter;
  return isFavourite(key) ? Rank.Favourite : Rank.Number;
}
