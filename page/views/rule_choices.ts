// Decides which conditions the form of a new alert offers, and how it begins. It never picks a state,
// because `true` is bad for a leak sensor and good for a door's contact.
import {
  isFavourite,
  soundsLikeCode,
  soundsLikePresence,
  soundsLikeState,
} from "../../src/operations/topics/measurements.ts";
import { withFewDecimals } from "../../src/platform/text/digits.ts";
import type { SelectedTable } from "../open_table.ts";
import { type DraftCondition, draftOf, ON_NUMBERS, ON_TEXTS, type RuleDraft } from "./rule_form.ts";

/** What a plot shows. `value` is its last reading. */
export interface Plotted {
  readonly field: string;
  readonly kind?: string;
  readonly value?: number | string | boolean | null;
  /** True if the plot has a number other than 0 and 1. */
  readonly hasOtherNumbers: boolean;
}

/** A device that reconnects is dead for a moment. */
const RECONNECTING = "2m";

/** Returns the conditions on a value that suit a plot, and the one to begin with. */
export function conditionsFor(source: SelectedTable, plotted: Plotted) {
  const { field, kind, value, hasOtherNumbers } = plotted;
  const topics = source.selection.topic ? [source.selection.topic] : source.filters;
  const levels = topics.map((topic) => topic.split("/").at(-1)!);
  const names = source.single ? levels : [field];
  const isText = typeof value === "string" ||
    typeof value !== "number" &&
      source.columns.some(({ name, type }) => name === field && type === "TEXT");
  const isBit = value === 0 || value === 1;
  const isState = isText || kind === "state" || typeof value === "boolean" ||
    isBit && !hasOtherNumbers && !names.every(isFavourite) ||
    Number.isInteger(value) && names.every(soundsLikeCode);
  const mayBeState = isState || isBit;
  const isStatus = mayBeState && (source.single !== undefined || soundsLikeState(field)) &&
    levels.every(soundsLikePresence);
  const offered = new Set([...isText ? [] : ON_NUMBERS, ...mayBeState ? ON_TEXTS : []]);
  const first: DraftCondition = isStatus ? "not_equals" : isState ? "equals" : "above";
  // A limit on a state would be a guess too: a door that sends 1 and 0 is never above 1.
  const usualLimit = typeof value === "number" && !mayBeState ? `${withFewDecimals(value)}` : "";
  return { offered: [...offered], first, usualLimit };
}

export function firstDraft(condition: DraftCondition, usualLimit: string): RuleDraft {
  if (condition === "silent_for") return draftOf(condition, "6h");
  if (condition === "equals") return draftOf(condition, "");
  if (condition === "not_equals") return draftOf(condition, "", RECONNECTING);
  return draftOf(condition, usualLimit, "10m");
}
