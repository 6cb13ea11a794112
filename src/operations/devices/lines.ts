/** Puts sources, alerts, announcements and the entries of `devices` together as the lines of the list. */
import type { FiringAlert } from "../../alerts/alerts.ts";
import { columnName } from "../../config/ingest/names.ts";
import { claimsOf, type DeviceEntry } from "../../config/resolve/devices.ts";
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";
import type { Steps } from "../../platform/async/steps.ts";
import { visible } from "../../platform/text/visible.ts";
import { type Descriptions, plainField } from "../../topics/descriptions.ts";
import type { DeviceIndex } from "./announced/device_index.ts";
import { Homes } from "./announced/homes.ts";
import { AnnouncedLine } from "./announced/line_values.ts";
import { withAnnouncedTraits } from "./announced/presence.ts";
import { groupTopics } from "./grouping.ts";
import { mayBeOfDevice, seemsOfDevice } from "./levels.ts";
import { DeviceLine } from "./line.ts";
import { shortNames } from "./names.ts";
import { readSigns } from "./shown_values.ts";
import type { DeviceSource } from "./source.ts";

interface LineParts {
  readonly sources: readonly DeviceSource[];
  readonly alerts: readonly FiringAlert[];
  readonly entries: readonly DeviceEntry[];
  /** False if the caller may not learn of an entry whose topics it cannot see. */
  readonly listsUnheard: boolean;
  readonly descriptions: Descriptions;
  readonly announced: DeviceIndex;
  /** The topics that are known to be the `status_topic` of a bridge. */
  readonly ofBridges: ReadonlySet<string>;
  readonly nowMs: number;
}

const cellsOf = ({ by = {} }: DeviceSource) =>
  Object.values(by).filter((cell) => cell !== null).map(String);

/** The name that its owner gave a Zigbee device may have slashes. */
function partsOf(id: string): string[] {
  const [, before, name] = /^(.*?zigbee2mqtt)\/(.+)$/s.exec(id) ?? [];
  return name === undefined ? id.split("/") : [...before.split("/"), name];
}

/** Returns the sources that an alert is about. A device that has no row gets one. */
function sourcesOfAlerts(
  alerts: readonly FiringAlert[],
  sources: readonly DeviceSource[],
): Map<DeviceSource, FiringAlert[]> {
  const found = new Map<DeviceSource, FiringAlert[]>();
  const topics = new Set(alerts.map(({ topic }) => topic));
  const keyOf = (topic: string, column = "", cell?: unknown) => `${topic}#${column}#${cell ?? ""}`;
  const named = new Map<string, DeviceSource[]>();
  const split = new Set<string>();
  for (const source of sources) {
    if (!topics.has(source.topic)) continue;
    if (source.by) split.add(source.topic);
    for (const [column, cell] of source.by ? Object.entries(source.by) : [[]]) {
      named.getOrInsert(keyOf(source.topic, column, cell), []).push(source);
    }
  }
  for (const alert of alerts) {
    const { topic, by, by_column = "by" } = alert;
    const column = columnName(by_column.replace(/^doc\./, ""));
    const isSplit = by !== undefined && (split.has(topic) || !named.has(keyOf(topic)));
    const own = named.getOrInsertComputed(
      isSplit ? keyOf(topic, column, by) : keyOf(topic),
      () => [{
        topic,
        by: isSplit ? { [column]: by } : undefined,
        traits: { form: "keys" },
        signs: [],
        values: () => [],
      }],
    );
    for (const source of own) found.getOrInsert(source, []).push(alert);
  }
  return found;
}

/** An alert on a topic that announced devices share is about the one that has its value. */
function isAbout({ devices }: DeviceLine, { topic, value_column }: FiringAlert): boolean {
  return devices.some(({ values }) =>
    values.some((value) =>
      value.topic === topic &&
      `_${plainField(value.field)}`.endsWith(`_${plainField(value_column!)}`)
    )
  );
}

function addSource(lines: readonly DeviceLine[], source: DeviceSource, alerts: FiringAlert[] = []) {
  for (const line of lines) line.sources.push(source);
  for (const alert of alerts) {
    const own = lines.length > 1 && alert.value_column !== undefined
      ? lines.filter((line) => isAbout(line, alert))
      : [];
    for (const line of own.length > 0 ? own : lines) line.alerts.push(alert);
  }
}

function applyAnnouncements(line: DeviceLine, index: DeviceIndex): void {
  // A topic that the user has given to another line keeps its names and units.
  const lenders = line.devices.length > 0
    ? []
    : line.sources.flatMap(({ topic }) => index.devicesOf(topic));
  if (line.devices.length + lenders.length === 0) return;
  line.announced = new AnnouncedLine(index, [...new Set([...line.devices, ...lenders])]);
  for (const device of line.devices) {
    line.sources = withAnnouncedTraits(device, line.sources, index);
  }
}

/** An entity that names no device is called after its topic, unless the guess gives it company. */
function announcedName({ id, devices }: DeviceLine): string | undefined {
  return devices.find(({ name }) => name !== undefined)?.name ??
    (devices.some((device) => device.id === id && device.values.length > 0) ? id : undefined);
}

/** A gateway that is known only by its status is not listed before that has spoken. */
const isKnown = (line: DeviceLine) =>
  line.sources.length > 0 || line.entry !== undefined || announcedName(line) !== undefined;

const isRetired = ({ devices, alerts, hasHazard }: DeviceLine) =>
  devices.length > 0 && devices.every((it) => it.isRetired) && alerts.length === 0 && !hasHazard;

export function* linesOf(parts: LineParts): Steps<DeviceLine[]> {
  const { entries, descriptions, announced, nowMs } = parts;
  const counts = (topic: string) => announced.filterOf(topic) !== undefined || seemsOfDevice(topic);
  const heard: DeviceSource[] = [];
  for (const source of parts.sources) {
    yield void (source.traits.form !== "alert" && counts(source.topic) && heard.push(source));
  }
  const alerts = sourcesOfAlerts(
    parts.alerts.filter(({ topic }) => mayBeOfDevice(topic) && counts(topic)),
    heard,
  );
  const sources = [...heard, ...alerts.keys().filter(({ atMs }) => atMs === undefined)];
  yield;
  const ids = yield* groupTopics(
    sources.values().filter(({ topic, by }) => !by && !readSparkplugTopic(topic).kind)
      .map(({ topic, traits }) => [topic, traits]),
    parts.ofBridges,
  );
  const claimOf = claimsOf(entries);
  const homes = new Homes(announced, ids, claimOf);
  yield* homes.settle(sources, entries);
  const lines = new Map<string, DeviceLine>();
  // An entry can have no control character in its id.
  const lineOf = (id: string, path: () => string[]) =>
    lines.getOrInsertComputed(visible(id), (own) => new DeviceLine(own, path().map(visible)));
  const split = new Set(sources.flatMap(({ topic, by }) => by ? topic : []));
  for (const device of announced.devices) {
    const id = homes.lineOf(device);
    // A table that tells several devices of a topic apart knows better.
    const isSplit = device.topics.every((topic) => split.has(topic));
    if (!isSplit) lineOf(id, () => device.name ? [device.name] : partsOf(id)).devices.push(device);
    yield;
  }
  const deaths = new Map<string, DeviceSource>();
  for (const source of sources) {
    const { topic, by } = source;
    const { kind, sender } = readSparkplugTopic(topic);
    if (kind === "DEATH") deaths.set(topic, source);
    const known = by ? [claimOf(topic)?.id ?? []].flat() : homes.linesOf(topic);
    const guess = () =>
      by
        ? lineOf(
          `${topic}#${cellsOf(source).join("/")}`,
          () => [...topic.split("/"), cellsOf(source).join(" ")],
        )
        : lineOf(ids.get(topic) ?? sender, () => partsOf(ids.get(topic) ?? sender));
    const own = known.length > 0 ? known.map((id) => lineOf(id, () => [id])) : [guess()];
    yield addSource(own, source, alerts.get(source));
  }
  for (const entry of entries) {
    // An entry that only hides a line has nothing to say once its device is gone.
    const hasLine = lines.has(entry.id) || parts.listsUnheard && !entry.hidden;
    if (hasLine) lineOf(entry.id, () => entry.id.split("/")).entry = entry;
  }
  const all = [...lines.values()].filter(isKnown);
  const names = yield* shortNames(all.map(({ path }) => path));
  for (const [i, line] of all.entries()) {
    line.name = line.entry?.name ?? announcedName(line) ?? names[i];
    applyAnnouncements(line, announced);
    line.judge(nowMs, (topic) => deaths.get(topic));
    yield readSigns(line, descriptions);
  }
  return all.filter((line) => !isRetired(line));
}
