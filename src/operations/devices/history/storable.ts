/** Says which topics and keys a table can take, and in what type of column. */
import { isDeepStrictEqual } from "node:util";
import { pathOf } from "../../../config/ingest/items.ts";
import { type FieldPath, pathText } from "../../../topics/descriptions.ts";
import { isStateValue, type PayloadValue } from "../../topics/values.ts";
import { isOwnFilter } from "../announced/device_index.ts";
import { isBarePath } from "../announced/formula.ts";
import { mayBeOfDevice } from "../levels.ts";
import type { UsualCondition } from "./conditions.ts";

/** The tables of an announced topic must not follow a filter of the announcer's choice. */
export const isKeepable = (topic: string) =>
  !/[#$]/.test(topic) && isOwnFilter(topic) && mayBeOfDevice(topic);

export function hasColumnText(path: FieldPath): boolean {
  const text = pathText(path);
  return text.length <= 200 && !text.includes("${") && text.isWellFormed() &&
    isDeepStrictEqual(pathOf(text), path);
}

/** Returns the types that can hold a value for its rule, beginning with the best. */
export function typesOf(
  path: FieldPath,
  raw: PayloadValue | undefined,
  condition?: UsualCondition,
) {
  // Only a column of numbers takes `false` and 0 for the same.
  const needsNumber = condition?.key === "above" || condition?.key === "below" ||
    condition?.key === "not_equals" && condition.value === false;
  if (needsNumber) return ["REAL"] as const;
  if (typeof condition?.value === "string") return ["TEXT"] as const;
  if (raw === undefined || typeof raw === "string" && isStateValue(raw)) return ["TEXT"] as const;
  const isText = isBarePath(path) && (condition !== undefined || typeof raw === "boolean");
  return isText ? ["TEXT", "REAL"] as const : ["REAL", "TEXT"] as const;
}
