/** The configuration keys of alerts, which watch the readings of tables and the broker itself. */
import type { Key } from "./key.ts";
import { block, filter, flag, number, seconds, shortText, text } from "./kinds.ts";

const LONGEST_TITLE = 200;

/** The page shows each listed device, and storage has a note of each. */
export const MOST_LISTED_DEVICES = 100;

export const ALERT_KEYS = [
  { path: "alerts", kind: block, doc: "The [alerts](alerts.md)." },
  {
    path: "alerts.broker",
    kind: flag,
    default: "true",
    doc: "Whether the broker publishes alerts about [its own " +
      "problems](reference/broker-alerts.md), such as a full disk or lost messages.",
  },
  {
    path: "alerts.repeat_interval",
    kind: seconds("0s"),
    doc: "How often the broker publishes a reminder while an alert keeps firing. Without this " +
      "key, it sends no reminders.",
  },
  {
    path: "alerts.outage_grace",
    kind: seconds(),
    doc: "How long an [outage](dead-devices.md#outages) may last before a bridge that is down, " +
      "or each of many devices that have died together, gets its own alert. Set it in a " +
      "fleet.",
  },
  {
    path: "alerts.rules",
    kind: { of: "named", noun: "rule" },
    doc: "The [alert rules](alerts.md#rules), by name. Each watches the readings of one table.",
  },
  {
    path: "alerts.rules.*.table",
    kind: text,
    required: true,
    doc: "The table of `ingest.routes` whose readings the rule watches.",
  },
  {
    path: "alerts.rules.*.title",
    kind: shortText(LONGEST_TITLE),
    doc: "What the rule's [messages](alerts.md#messages) begin with instead of its name, such as " +
      `\`Freezer too warm\`. It may have ${LONGEST_TITLE} characters.`,
  },
  {
    path: "alerts.rules.*.topic",
    kind: filter,
    doc: "Limits the rule to the table's rows whose topic matches this filter.",
  },
  {
    path: "alerts.rules.*.by",
    field: false,
    kind: text,
    doc: "The column that identifies the device. Set it if several devices publish on one topic, " +
      "so that each gets its own alert.",
  },
  {
    path: "alerts.rules.*.devices",
    kind: { of: "texts" },
    doc: "Limits the rule to [these values](alerts.md#some-of-a-topics-devices) of its `by`. " +
      `It may list ${MOST_LISTED_DEVICES}.`,
  },
  {
    path: "alerts.rules.*.value",
    field: false,
    kind: text,
    doc: "The column that the rule's condition is about. If the table has " +
      "no `columns`, name a key of the payload.",
  },
  {
    path: "alerts.rules.*.above",
    kind: number,
    doc: "The alert fires when the rule's `value` is greater than this number.",
  },
  {
    path: "alerts.rules.*.below",
    kind: number,
    doc: "The alert fires when the rule's `value` is less than this number.",
  },
  {
    path: "alerts.rules.*.equals",
    kind: text,
    doc: "The alert fires when the rule's `value` equals this, such as `offline` or `true`.",
  },
  {
    path: "alerts.rules.*.not_equals",
    kind: text,
    doc:
      "The alert fires when the rule's `value` is anything but this or empty. Name the healthy " +
      "value of a [status topic](dead-devices.md#a-device-with-a-status-topic), such as `Online`.",
  },
  {
    path: "alerts.rules.*.silent_for",
    kind: seconds(),
    doc: "The alert fires when a device has sent no message for this long. Use it to find [dead " +
      "sensors](dead-devices.md#a-sensor-that-has-died).",
  },
  {
    path: "alerts.rules.*.for",
    kind: seconds("0s"),
    doc: "How long the rule's condition must hold before the alert fires. Set it to ignore short " +
      "spikes.",
  },
  {
    path: "alerts.rules.*.keep_firing_for",
    kind: seconds("0s"),
    doc: "How long the alert keeps firing after its condition has ended. Set it so that a " +
      "wavering value does not fire again and again.",
  },
  {
    path: "alerts.rules.*.repeat_interval",
    kind: seconds("0s"),
    doc: "How often this rule's firing alerts are published again, instead of " +
      "`alerts.repeat_interval`. `0s` turns the reminders off.",
  },
] as const satisfies readonly Key[];
