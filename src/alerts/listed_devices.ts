/** The devices that a rule names in its key `devices`. */
import type { AlertRule } from "../config/resolve/alerts.ts";
import { deviceText } from "./messages.ts";
import type { DeviceName } from "./readings.ts";
import type { RuleWatch } from "./watch.ts";
import { watchedTopic } from "./watched_topic.ts";

/**
 * Lets a rule on silence count for each listed device that it has never heard, so that one that is dead
 * or mistyped raises its alert too. Its topic is a guess.
 */
export function expectListed(rule: AlertRule, watch: RuleWatch): void {
  if (rule.devices === undefined || rule.condition.kind !== "silence") return;
  const known = new Set(watch.devices.values().map(({ by }) => by));
  const topic = expectedTopic(rule);
  for (const by of rule.devices) {
    if (!known.has(by)) watch.note(Object.assign(watch.add({ topic, by }), { isExpected: true }));
  }
}

/** Ends the wait for a listed device that has a reading, which may be on another topic than was guessed. */
export function endExpected(rule: AlertRule, watch: RuleWatch, heard: DeviceName): void {
  if (rule.devices === undefined || rule.condition.kind !== "silence") return;
  for (const device of watch.devices.values()) {
    if (!device.isExpected || device.by !== heard.by) continue;
    if (device.topic === heard.topic) watch.note(Object.assign(device, { isExpected: undefined }));
    else watch.end(device, `it reports as ${deviceText(heard)}`);
  }
}

/** The topic of an alert can have no wildcard, so `_` stands for each. */
function expectedTopic(rule: AlertRule): string {
  const topic = (rule.topic ?? rule.filters[0]).replace(/[+#]/g, "_");
  return watchedTopic(rule, topic)?.topic ?? topic;
}

/** Returns when the rule last had a reading of each listed device, on any topic. */
export function lastHeard({ devices }: AlertRule, watch: RuleWatch) {
  if (devices === undefined) return undefined;
  const byName = Map.groupBy(watch.devices.values(), ({ by }) => by);
  return devices.map((by) => ({
    by,
    at: byName.get(by)?.reduce((last, { receivedAt = 0 }) => Math.max(last, receivedAt), 0),
  }));
}
