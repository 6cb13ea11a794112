/** A choice of topics for a suggested table. The page uses this file too. */
import { soundsLikePresence } from "./measurements.ts";

/** The topics that a route could store, and what they would take. */
export interface FilterChoice {
  readonly filter: string;
  readonly topics: number;
  readonly messages_per_day: number;
  readonly table_bytes: number;
  /** In a table of single values, the part of `table_bytes` for messages that fill no column. */
  readonly other_form_bytes?: number;
  readonly rollup_bytes: number;
}

export function isMostlyOtherForm(
  { table_bytes, other_form_bytes = 0, rollup_bytes }: FilterChoice,
): boolean {
  return 2 * other_form_bytes > table_bytes + rollup_bytes;
}

/** Returns true for a topic or filter such as `tele/pump/LWT`, whose last level tells of presence. */
export function isStatusTopic(topic: string): boolean {
  const last = topic.lastIndexOf("/");
  return last >= 0 && soundsLikePresence(topic.slice(last + 1));
}

/** Returns true for a filter such as `tele/+/LWT`. */
export function isStatusOfSeveral(filter: string): boolean {
  return isStatusTopic(filter) && filter.split("/").includes("+");
}
