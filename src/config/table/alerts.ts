/** The configuration keys of alerts, which watch the readings of tables and the broker itself. */
import type { Key } from "./key.ts";
import { filter, flag, number, optionalBlock, seconds, text } from "./kinds.ts";

export const ALERT_KEYS = [
  { path: "alerts", kind: optionalBlock, doc: "Enables [alerts](alerts.md)." },
  {
    path: "alerts.broker",
    kind: flag,
    default: "false",
    doc:
      "Whether the broker's own problems are alerts too. An `on_damage` that salvages makes `true` the default.",
  },
  {
    path: "alerts.repeat_interval",
    kind: seconds("0s"),
    doc: "How often a firing alert is announced again.",
  },
  { path: "alerts.rules", kind: { of: "named", noun: "rule" }, doc: "The rules, by name." },
  { path: "alerts.rules.*.table", kind: text, required: true, doc: "The table to watch." },
  { path: "alerts.rules.*.topic", kind: filter, doc: "Limits the rule to these topics." },
  {
    path: "alerts.rules.*.by",
    field: false,
    kind: text,
    doc: "The column that tells a topic's devices apart.",
  },
  {
    path: "alerts.rules.*.value",
    field: false,
    kind: text,
    doc: "The column, or payload key, to compare.",
  },
  { path: "alerts.rules.*.above", kind: number, doc: "A greater value fires." },
  { path: "alerts.rules.*.below", kind: number, doc: "A smaller value fires." },
  { path: "alerts.rules.*.equals", kind: text, doc: "This value fires." },
  {
    path: "alerts.rules.*.silent_for",
    kind: seconds(),
    doc: "This long without a message fires.",
  },
  {
    path: "alerts.rules.*.for",
    kind: seconds("0s"),
    doc: "How long the condition must hold first.",
  },
  {
    path: "alerts.rules.*.keep_firing_for",
    kind: seconds("0s"),
    doc: "How long an alert outlasts its condition.",
  },
  {
    path: "alerts.rules.*.repeat_interval",
    kind: seconds("0s"),
    doc: "Overrides `alerts.repeat_interval`. `0s` means never.",
  },
] as const satisfies readonly Key[];
