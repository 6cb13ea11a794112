/** Corrects, by the values that were seen, the fields that names suggest for telling devices apart. */
import {
  deviceFields,
  differingTags,
  factsOf,
  type FieldFacts,
  hasNewUuids,
  MESSAGES_WITHOUT_REPEAT,
  neverRepeats,
  recurs,
  SEVERAL_MESSAGES,
} from "./device_fields.ts";
import { MOST_FIELDS } from "./fields.ts";
import type { PayloadValue } from "./values.ts";

/** The values of one row, by their paths. */
type ValuesByPath = ReadonlyMap<string, PayloadValue>;

/**
 * @param named the fields whose names suggest a device
 * @param messages the rows of each of a topic's last messages
 * @param isOfPlc true if the rows have a quality, as the tags of a PLC do
 */
export function presetDevices(
  named: readonly string[],
  messages: readonly (readonly ValuesByPath[])[],
  isList: boolean,
  isOfPlc: boolean,
): string[] {
  const rows = messages.flat();
  const fields = [...new Set(rows.flatMap((row) => [...row.keys()]))].slice(0, MOST_FIELDS)
    .map((name) => factsOf(name, rows.map((row) => row.get(name))));
  // Telegraf's JSON has the same model as its lines.
  const hasModel = fields.some(({ name }) => name.startsWith("fields."));
  const tags = differingTags(fields, fields.find(({ name }) => name === named[0])).filter((name) =>
    hasModel || named.includes(name)
  );
  const preset = new Set([...tags, ...named]);
  const id = fields.find(({ name }) => name === "id");
  if (isList && !isOfPlc && id && namesReading(id, named, messages)) preset.delete("id");
  return [...preset];
}

/**
 * A gateway that reports its devices in turn, or only what has changed, has new ids in each message too.
 * So a few messages are enough only for a UUID beside another name.
 */
function namesReading(
  id: FieldFacts,
  named: readonly string[],
  messages: readonly (readonly ValuesByPath[])[],
): boolean {
  if (!neverRepeats(id) || messages.length < SEVERAL_MESSAGES) return false;
  const rows = messages.flat();
  const others = [...named, ...deviceFields("", rows)].filter((name) => name !== "id");
  const areMany = messages.length >= MESSAGES_WITHOUT_REPEAT;
  if (hasNewUuids(id)) return areMany || others.length > 0;
  return areMany && others.some((name) => recurs(rows.flatMap((row) => row.get(name) ?? [])));
}
