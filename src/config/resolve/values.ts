import {
  BARE_FIELD,
  Descriptions,
  plainField,
  scaleIn,
  type ValueEntry,
} from "../../topics/descriptions.ts";
import { pathOf } from "../ingest/items.ts";
import type { Block, Settings } from "../settings.ts";
import { NONE } from "../table/key.ts";
import { pairsIn } from "../values/pairs.ts";
import { fieldsOf } from "./fields.ts";

/** Returns a text that is equal for two entries about the same value. */
export function subjectOfEntry(topic: unknown, field: unknown = BARE_FIELD, by?: unknown): string {
  return JSON.stringify([topic, plainField(pathOf(`${field}`)?.join(".") ?? ""), by?.toString()]);
}

export function subjectOfBlock(entry: Block): string {
  return subjectOfEntry(entry.text("topic"), entry.text("field"), entry.text("by"));
}

const resolved = new WeakMap<Settings, Descriptions>();

export function descriptionsOf(settings: Settings): Descriptions {
  return resolved.getOrInsertComputed(
    settings,
    () => new Descriptions(settings.list("values").map(resolveValue)),
  );
}

export function resolveValue(entry: Block): ValueEntry {
  const scale = entry.text("scale");
  const [lowest, highest] = entry.texts("plausible").map((end) => end === NONE ? null : +end);
  return {
    ...fieldsOf(entry, "values"),
    path: pathOf(entry.text("field") ?? BARE_FIELD)!,
    scale: scale === undefined ? undefined : scaleIn(scale),
    labels: entry.settings.has("labels")
      ? pairsIn(entry.texts("labels")).map(({ name, value }) => [name, value])
      : undefined,
    plausible: lowest === undefined ? undefined : [lowest, highest],
  };
}
