/** Says why a value gets no history, or a device no alert. */
import { MOST_VALUES } from "../announced/announcement.ts";
import type { AnnouncedDevice } from "../announced/joining.ts";
import type { DeviceLine } from "../line.ts";
import type { Omission } from "./answers.ts";

export const REASONS = {
  topic:
    "A topic with $ or a wide wildcard is not taken from an announcement. Open the topic, and save it there.",
  route: "No route can have its topic.",
  key: "No column can read its key.",
  format: "Its messages need a table of their own kind. Open the topic, and save it there.",
  shared: "It is computed from the same field as another value, and the table keeps that field.",
  template: "Its template cannot be expressed, so it is kept raw and without a unit.",
  unread: "Its template reads several fields or the clock, or is not understood. " +
    "Open the topic, and save its fields there.",
  surplus:
    `Only ${MOST_VALUES} values of a device are read. Open the topic, and save the others there.`,
  condition: "No rule can express what their announcement tests. Add an alert at the value's plot.",
  storage: "They store energy, so a low charge is usual.",
  voltage: "They give no percentage, so choose a limit at the battery's plot.",
  outdoors: "By their names they are meant to get wet. If not, add an alert at the value's plot.",
  sleeps: "They sleep, so it is usual that they are offline.",
  zigbee: "Zigbee2MQTT does not say when they die. Set availability.enabled to true in its " +
    "configuration.yaml, and press Keep history again.",
  noStatus:
    "They have no status topic of their own. If they send JSON regularly, add an alert on " +
    "silence at one of their plots.",
} as const;

/** Returns what an announcement has, and its reader has not taken. */
export function unreadOf({ unread, surplus }: AnnouncedDevice): { reason: string; name: string }[] {
  return [
    ...unread.map(({ name }) => ({ reason: REASONS.unread, name })),
    ...surplus > 0 ? [{ reason: REASONS.surplus, name: `about ${surplus} more` }] : [],
  ];
}

/** Groups what devices lack by its reason. */
export function omissions(
  all: readonly { line: DeviceLine; reason: string; name?: string }[],
): Omission[] {
  return Array.from(Map.groupBy(all, ({ reason }) => reason), ([reason, own]) => ({
    reason,
    devices: Array.from(Map.groupBy(own, ({ line }) => line), ([{ id, name }, lacking]) => {
      const values = [...new Set(lacking.flatMap((each) => each.name ?? []))];
      return { id, name, ...values.length > 0 && { values } };
    }),
  }));
}
