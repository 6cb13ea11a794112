/** Corrects, by the values that were seen, the fields that names suggest for telling devices apart. */
import {
  differingTags,
  factsOf,
  hasNewUuids,
  neverRepeats,
  recurs,
  SEVERAL_MESSAGES,
} from "./device_fields.ts";
import { MOST_FIELDS } from "./fields.ts";
import type { PayloadValue } from "./values.ts";

/** The values of one row, by their paths. */
type SampledRow = ReadonlyMap<string, PayloadValue>;

/**
 * @param named the fields whose names suggest a device
 * @param messages the rows of each of a topic's last messages
 * @param isOfPlc true if the rows have a quality, as the tags of a PLC do
 */
export function presetDevices(
  named: readonly string[],
  messages: readonly (readonly SampledRow[])[],
  isList: boolean,
  isOfPlc: boolean,
): string[] {
  const rows = messages.flat();
  const fields = [...new Set(rows.flatMap((row) => [...row.keys()]))].slice(0, MOST_FIELDS)
    .map((name) => factsOf(name, rows.map((row) => row.get(name))));
  // Telegraf's JSON has the same model as its lines.
  const hasModel = fields.some(({ name }) => name.startsWith("fields."));
  const tags = differingTags(fields).filter((name) => hasModel || named.includes(name));
  const preset = new Set([...tags, ...named]);
  const id = fields.find(({ name }) => name === "id");
  if (isList && !isOfPlc && messages.length >= SEVERAL_MESSAGES && id && neverRepeats(id)) {
    // A gateway that sends only what has changed has other ids in each message too.
    const hasOtherName = named.some((name) => recurs(rows.flatMap((row) => row.get(name) ?? [])));
    if (hasOtherName || hasNewUuids(id)) preset.delete("id");
  }
  return [...preset];
}
