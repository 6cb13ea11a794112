// Finds a name for a new alert rule.
import { savedFeed } from "../edits.ts";
import { state } from "../state.ts";

/** A rule's name may have 64 characters. This leaves room for a number. */
const LONGEST_NAME = 50;

export function unusedName(subject: string, condition: string): string {
  const saved = savedFeed().body?.rules.map(({ name }) => name) ?? [];
  const taken = new Set([...state.me.alert_rules?.names ?? [], ...saved]);
  const stem = `${subject} ${condition.replace("_for", "")}`.normalize("NFD").replace(/\p{M}/gu, "")
    .replace(/[^\w-]+/g, "_").slice(-LONGEST_NAME).replace(/^[_-]+/, "");
  let name = stem;
  for (let i = 2; taken.has(name); i++) name = `${stem}_${i}`;
  return name;
}
