/** Puts sources, alerts and the entries of `devices` together as the lines of the list. */
import type { FiringAlert } from "../../alerts/alerts.ts";
import { columnName } from "../../config/ingest/names.ts";
import type { DeviceEntry } from "../../config/resolve/devices.ts";
import { readSparkplugTopic } from "../../ingest/payloads/sparkplug_topic.ts";
import type { Steps } from "../../platform/async/steps.ts";
import { visible } from "../../platform/text/visible.ts";
import type { Descriptions } from "../../topics/descriptions.ts";
import { matches } from "../../topics/filter.ts";
import { batteryOf, isAboutBattery } from "./battery.ts";
import { groupTopics } from "./grouping.ts";
import { mayBeOfDevice } from "./levels.ts";
import { DeviceLine } from "./line.ts";
import { shortNames } from "./names.ts";
import { fieldName } from "./ranking.ts";
import { descriptionOf } from "./shown_values.ts";
import { isHazard } from "./signs.ts";
import type { DeviceSource } from "./source.ts";

export interface LineParts {
  readonly sources: readonly DeviceSource[];
  readonly alerts: readonly FiringAlert[];
  readonly entries: readonly DeviceEntry[];
  /** False if the caller may not learn of an entry whose topics it cannot see. */
  readonly listsUnheard: boolean;
  readonly descriptions: Descriptions;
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

/** Finds the entry whose `topics` have a topic. An exact one wins, and then the first. */
function claimsOf(entries: readonly DeviceEntry[]): (topic: string) => DeviceEntry | undefined {
  const all = entries.flatMap((entry) => entry.topics.map((filter) => [filter, entry] as const));
  const exact = new Map(all.toReversed());
  const wild = all.filter(([filter]) => /[+#]/.test(filter));
  return (topic) => exact.get(topic) ?? wild.find(([filter]) => matches(filter, topic))?.[1];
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

export function* linesOf(parts: LineParts): Steps<DeviceLine[]> {
  const { entries, descriptions, nowMs } = parts;
  const heard = parts.sources.filter(({ traits }) => traits.form !== "alert");
  const alerts = sourcesOfAlerts(parts.alerts.filter(({ topic }) => mayBeOfDevice(topic)), heard);
  const sources = [...heard, ...alerts.keys().filter(({ atMs }) => atMs === undefined)];
  yield;
  const ids = yield* groupTopics(
    sources.values().filter(({ topic, by }) => !by && !readSparkplugTopic(topic).kind)
      .map(({ topic, traits }) => [topic, traits]),
    parts.ofBridges,
  );
  const claimOf = claimsOf(entries);
  const lines = new Map<string, DeviceLine>();
  // An entry can have no control character in its id.
  const lineOf = (id: string, path: () => string[]) =>
    lines.getOrInsertComputed(visible(id), (own) => new DeviceLine(own, path().map(visible)));
  const deaths = new Map<string, DeviceSource>();
  for (const source of sources) {
    const { topic, by } = source;
    const { kind, sender } = readSparkplugTopic(topic);
    if (kind === "DEATH") deaths.set(topic, source);
    const claim = claimOf(topic);
    const line = claim ? lineOf(claim.id, () => [claim.id]) : by
      ? lineOf(
        `${topic}#${cellsOf(source).join("/")}`,
        () => [...topic.split("/"), cellsOf(source).join(" ")],
      )
      : lineOf(ids.get(topic) ?? sender, () => partsOf(ids.get(topic) ?? sender));
    line.sources.push(source);
    line.alerts.push(...alerts.get(source) ?? []);
    yield;
  }
  for (const entry of entries) {
    // An entry that only hides a line has nothing to say once its device is gone.
    const isListed = lines.has(entry.id) || parts.listsUnheard && !entry.hidden;
    if (isListed) lineOf(entry.id, () => entry.id.split("/")).entry = entry;
  }
  const all = [...lines.values()];
  const names = yield* shortNames(all.map(({ path }) => path));
  for (const [i, line] of all.entries()) {
    line.name = line.entry?.name ?? names[i];
    line.judge(nowMs, (topic) => deaths.get(topic));
    const signs = line.sources.flatMap((source) =>
      source.signs.map((last) =>
        [
          fieldName(source.topic, last.field),
          last,
          descriptionOf(descriptions, source, last) ?? {},
        ] as const
      )
    );
    line.battery = batteryOf(signs.filter(([name]) => isAboutBattery(name)));
    line.hasHazard = signs.some(([name, last]) => isHazard(name, last));
    yield;
  }
  return all;
}
