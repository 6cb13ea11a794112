/** Applies a rule to the stored rows as saving it would, but stores and publishes nothing. */
import type { AlertRule } from "../../config/resolve/alerts.ts";
import type { UnstoredRow } from "../../ingest/copies.ts";
import type { TableWills } from "../../ingest/facts/known_wills.ts";
import { filterOfSender } from "../../ingest/facts/sender_filter.ts";
import { deviceKey, type DeviceName, type DeviceReading } from "../readings.ts";
import type { RunningTime } from "../running_time.ts";
import { lastReadings, type RowReader, storedDevices, storedTopics } from "../stored_rows.ts";
import { TableRule } from "../table_rule.ts";
import { UnstoredReadings } from "../unstored_readings.ts";
import { watchedTopic } from "../watched_topic.ts";
import { BoundedReader } from "./bounded_reader.ts";

const MOST_TOPICS = 200;

const nothing = () => {};
const WITHOUT_EFFECT = {
  journal: { note: nothing, hasRoom: false, waiting: 0 },
  log: { info: nothing, warn: nothing },
  brokerId: "",
};

export interface PreviewSources {
  readonly store: RowReader;
  /** The rows of messages that are newer than their topics' stored ones. */
  readonly unstored: readonly UnstoredRow[];
  readonly wills: TableWills | undefined;
  readonly time: RunningTime;
  readonly isDismissed: (device: DeviceName) => boolean;
}

/** @throws StorageFailure */
export async function judgeDraft(
  rule: AlertRule,
  { store, unstored, wills, time, isDismissed }: PreviewSources,
) {
  const reader = new BoundedReader(store);
  // The number of all topics decides how far back a saved rule reads.
  let topics = await storedTopics(reader, rule);
  if (reader.isCut && rule.topic !== undefined) {
    reader.isCut = false;
    const filter = rule.hasSparkplug ? filterOfSender(rule.topic) : rule.topic;
    topics = new Map([...topics, ...await storedTopics(reader, rule, filter)]);
  }
  const alertTopicOf = ({ topic }: DeviceReading) => watchedTopic(rule, topic)?.topic;
  const watched = [...topics.values().filter(alertTopicOf)].sort((a, b) => b.time - a.time);
  const wanted = new Set(watched.slice(0, MOST_TOPICS).map((each) => alertTopicOf(each)!));
  reader.topics = wanted.size;
  const [found] = await lastReadings(reader, [rule], [wanted], wills, () => true, topics);
  // A rule without a value also finds its devices by a scan. With `by`, that may read all their rows.
  const isLarge = reader.unfinished.size > 0 || watched.length > MOST_TOPICS;
  const lacksScan = !rule.value && rule.by !== undefined && isLarge;
  const hasAllListed = rule.devices !== undefined &&
    found.size === rule.devices.length * wanted.size;
  const others = rule.value || lacksScan ? [] : await storedDevices(reader, rule);

  const draft = new TableRule(rule, { ...WITHOUT_EFFECT, time });
  draft.judging = true;
  const newer = new UnstoredReadings(rule);
  for (const row of unstored) newer.add(row);
  draft.recall(newer.laidOver(new Map([...others, ...found])), isDismissed);
  draft.watch.tick();
  return {
    devices: [...draft.watch.devices.values()],
    /** Says how many readings of a device were found. */
    countOf: (device: DeviceName) => found.get(deviceKey(device))?.count ?? 1,
    /** Those that the rule sees, beginning with the one that has the newest row. */
    topics: [...new Set([...watched, ...unstored].map(({ topic }) => topic))],
    isComplete: !reader.isCut && (!lacksScan || hasAllListed) &&
      watched.length <= MOST_TOPICS && draft.crowdedAt === -Infinity,
  };
}
