/** Joins announcements into devices, and tells a device's own status from its gateway's. */
import type { Steps } from "../../../platform/async/steps.ts";
import { fieldName } from "../ranking.ts";
import {
  type AnnouncedValue,
  type Announcement,
  type Availability,
  type MessageField,
  MOST_VALUES,
  nameIn,
  surplusOf,
  type UnreadValue,
  zigbeeKey,
} from "./announcement.ts";

export interface AnnouncedDevice {
  readonly id: string;
  /** Undefined for an entity that names no device, and for a gateway that only its status shows. */
  readonly name?: string;
  readonly values: readonly AnnouncedValue[];
  readonly unread: readonly UnreadValue[];
  /** Roughly counts what is announced beyond `MOST_VALUES`. */
  readonly surplus: number;
  /** Has the `placeKey` of each setting. */
  readonly settings: ReadonlySet<string>;
  /** All of its topics, beginning with those of its values. A gateway's status is not among them. */
  readonly topics: readonly string[];
  /** Only its own statuses. */
  readonly availability?: Availability;
  readonly sleeps: boolean;
  readonly isZigbee: boolean;
  readonly isRetired: boolean;
}

export const placeKey = ({ topic, field }: MessageField) => `${topic}\0${field}`;

/** Entities without a device are one if they have the same topic. */
function keysOf({ keys, values, unread = [] }: Announcement): readonly string[] {
  if (keys.length > 0) return keys;
  if (values.length > 0) return [`topic/${values[0].topic}`];
  return unread.map(({ topic }) => `unread/${topic}`);
}

function* groupsOf(announcements: readonly Announcement[]): Steps<Announcement[][]> {
  const parents = new Map<string, string>();
  const rootOf = (key: string) => {
    for (let parent; (parent = parents.get(key)) !== undefined; key = parent) {
      parents.set(key, parents.get(parent) ?? parent);
    }
    return key;
  };
  for (const each of announcements) {
    const [first, ...others] = new Set(keysOf(each).map(rootOf));
    for (const other of others) parents.set(other, first);
    yield;
  }
  const groups = new Map<string, Announcement[]>();
  for (const each of announcements) {
    const [key] = keysOf(each);
    if (key !== undefined) groups.getOrInsert(rootOf(key), []).push(each);
    yield;
  }
  return [...groups.values()];
}

/** A status that only some entities have says nothing of the whole device. */
function commonAvailability(parts: readonly Announcement[]): Availability | undefined {
  const all = parts.flatMap(({ availability }) => availability ?? []);
  const statuses = all[0]?.statuses.filter(({ topic }) =>
    all.every((other) => other.statuses.some((status) => status.topic === topic))
  );
  return statuses?.length ? { statuses, mode: all[0].mode } : undefined;
}

/**
 * Adds what Zigbee2MQTT's list says to what its discovery says. The list has the better names, and
 * knows that a lock's PIN or a schedule is a setting, of which the discovery makes a sensor or a switch.
 */
function withList(discovered: AnnouncedValue[], list: Announcement, settings: Set<string>) {
  const placesOf = (value: AnnouncedValue) => [value, ...value.echoes ?? []].map(placeKey);
  const listed = new Map(list.values.flatMap((value) => placesOf(value).map((it) => [it, value])));
  const hidden = new Set(list.settings?.map(placeKey));
  const others = new Set(list.values.filter((value) => !settings.has(placeKey(value))));
  const values = discovered.map((value) => {
    const twin = listed.get(placeKey(value));
    if (twin === undefined) {
      return hidden.has(placeKey(value)) ? { ...value, isDiagnostic: true } : value;
    }
    others.delete(twin);
    settings.add(placeKey(twin));
    return {
      ...value,
      name: twin.name,
      class: value.class ?? twin.class,
      unit: value.unit ?? twin.unit,
      isNumber: twin.isNumber,
    };
  });
  for (const place of hidden) settings.add(place);
  return [...values, ...others];
}

function fieldsOf(parts: readonly Announcement[]) {
  const unique = new Map<string, AnnouncedValue>();
  const settings = new Set<string>();
  let surplus = parts.reduce((sum, { surplus = 0 }) => sum + surplus, 0);
  for (const part of parts.filter(({ isOfList }) => !isOfList)) {
    if (unique.size >= MOST_VALUES) surplus += part.values.length;
    for (const value of unique.size < MOST_VALUES ? part.values : []) {
      unique.getOrInsert(placeKey(value) + JSON.stringify([value.formula, value.binary]), value);
    }
    for (const each of part.settings ?? []) settings.add(placeKey(each));
  }
  const list = parts.find(({ isOfList }) => isOfList);
  const all = list ? withList([...unique.values()], list, settings) : [...unique.values()];
  const byName = Map.groupBy(all, ({ name }) => name);
  const named = all.slice(0, MOST_VALUES).map((value) =>
    byName.get(value.name)!.length === 1 ? value : {
      ...value,
      name: nameIn(`${value.name} (${fieldName(value.topic, value.field)})`)!,
    }
  );
  // Of several values that one field gives, the first is the one that `values` can describe.
  const rank = ({ isDiagnostic, formula: { form } }: AnnouncedValue) =>
    Number(isDiagnostic === true) + 2 * Number(form === "unknown");
  // Zigbee2MQTT's list may have the value whose template its discovery has made unreadable.
  const listed = new Set(list?.values.map(({ name }) => name.toLowerCase()));
  const unread = parts.flatMap(({ unread = [] }) => unread)
    .filter(({ name }) => !listed.has(name.toLowerCase()));
  return {
    values: named.sort((a, b) => rank(a) - rank(b)),
    unread: unread.slice(0, MOST_VALUES),
    surplus: surplus + surplusOf(all) + surplusOf(unread),
    settings,
  };
}

class Draft {
  readonly parts: readonly Announcement[];
  readonly keys: readonly string[];
  availability: Availability | undefined;

  constructor(parts: readonly Announcement[]) {
    // A device that has moved to another Zigbee2MQTT may be disabled in the first.
    const rank = ({ isOfList, isRetired }: Announcement) => isRetired ? 2 : isOfList ? 1 : 0;
    this.parts = parts.toSorted((a, b) => rank(a) - rank(b));
    this.keys = [...new Set(parts.flatMap(({ keys }) => keys))].sort();
    this.availability = commonAvailability(parts);
  }

  device(): AnnouncedDevice {
    const { parts, keys: [key], availability } = this;
    const { values, unread, surplus, settings } = fieldsOf(parts);
    const topics = [
      ...new Set(
        [
          ...values.flatMap((value) => [value, ...value.echoes ?? []]),
          ...parts.flatMap((part) => part.settings ?? []),
          ...availability?.statuses ?? [],
        ].map(({ topic }) => topic).concat(parts.flatMap((part) => part.topics ?? [])),
      ),
    ];
    return {
      id: key === undefined
        ? topics[0] ?? unread[0]?.topic
        : `announced/${key.replace(/(^|\/)id\//, "$1")}`,
      name: key && (parts.find(({ name }) => name)?.name ?? nameIn(key.replace(/.*\/(?=.)/, ""))),
      values,
      unread,
      surplus,
      settings,
      topics,
      availability,
      sleeps: parts.some(({ sleeps }) => sleeps),
      isRetired: parts.find(({ isOfList }) => isOfList)?.isRetired === true,
      isZigbee: this.keys.some((each) => each.startsWith(zigbeeKey(""))),
    };
  }
}

/** Leaves a status that several devices name to their gateway, which is made if none is announced. */
function* leaveToGateways(drafts: Draft[]): Steps<void> {
  const users = new Map<string, Draft[]>();
  for (const draft of drafts) {
    for (const topic of new Set(draft.availability?.statuses.map(({ topic }) => topic))) {
      users.getOrInsert(topic, []).push(draft);
    }
    yield;
  }
  for (const [topic, own] of users) {
    // A device that was flashed anew may still be announced under its old id too.
    const firstValues = own.map(({ parts: [{ values: [first] }] }) => first && placeKey(first));
    if (own.length === 1 || firstValues[0] && new Set(firstValues).size === 1) continue;
    const vias = new Set(own.flatMap(({ parts }) => parts.find(({ via }) => via)?.via ?? []));
    const gateway = own.find(({ keys, parts }) =>
      keys.some((key) => vias.has(key)) ||
      parts.some(({ values }) => values.some((value) => value.topic === topic))
    );
    const statuses = own[0].availability!.statuses.filter((status) => status.topic === topic);
    if (!gateway) {
      drafts.push(new Draft([{ keys: [], values: [], availability: { statuses, mode: "all" } }]));
    }
    for (const draft of own) {
      if (draft === gateway) continue;
      const { statuses, mode } = draft.availability!;
      const left = statuses.filter((status) => status.topic !== topic);
      draft.availability = left.length > 0 ? { statuses: left, mode } : undefined;
      yield;
    }
  }
}

export function* joined(announcements: readonly Announcement[]): Steps<AnnouncedDevice[]> {
  const drafts: Draft[] = [];
  for (const parts of yield* groupsOf(announcements)) yield void drafts.push(new Draft(parts));
  yield* leaveToGateways(drafts);
  const devices: AnnouncedDevice[] = [];
  for (const draft of drafts) yield void devices.push(draft.device());
  return devices.filter(({ topics, unread }) => topics.length + unread.length > 0);
}
