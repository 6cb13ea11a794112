/** The configuration keys that describe values: their names, units and plausible ranges. */
import { DESCRIBED_KINDS, scaleIn } from "../../topics/descriptions.ts";
import { pathFault } from "../ingest/items.ts";
import type { Key } from "./key.ts";
import { filter, number, shortText, text, word } from "./kinds.ts";

const name = shortText(200);

function scaleFault(text: string): string | undefined {
  if (scaleIn(text) !== undefined) return undefined;
  return "is no scale; write a positive number such as 0.1, or a fraction such as 1/60000";
}

export const VALUE_KEYS = [
  {
    path: "values",
    kind: { of: "rows" },
    doc: "[Describes values](values.md) for the page and for the texts of alerts.",
  },
  {
    path: "values.topic",
    kind: filter,
    required: true,
    doc: "The topics that send the value. The most specific entry wins.",
  },
  {
    path: "values.field",
    field: false,
    kind: { of: "text", fault: pathFault },
    doc: "The value's JSON key, written like a column's `from`. Leave it out for a bare value.",
  },
  {
    path: "values.by",
    kind: text,
    doc: "Limits the entry to this device or tag of a shared topic.",
  },
  { path: "values.name", kind: name, doc: "What to call the value." },
  { path: "values.unit", kind: shortText(50), doc: "The unit of the shown number." },
  {
    path: "values.scale",
    field: false,
    kind: { of: "text", fault: scaleFault },
    doc: "The positive number or fraction by which the raw number is multiplied.",
  },
  { path: "values.offset", kind: number, doc: "What is added after `scale`." },
  {
    path: "values.kind",
    kind: word("a kind of value", ...DESCRIBED_KINDS),
    doc: "How the value is [plotted](plots.md). Without it, the page guesses.",
  },
  {
    path: "values.labels",
    kind: { of: "pairs", fault: (_, label) => name.fault(label), isPublic: () => true },
    doc: "The words for raw values, such as `true: closed`.",
  },
  {
    path: "values.plausible",
    field: false,
    kind: { of: "texts" },
    doc: "The lowest and highest raw number that counts, such as `[-60, 60]` or `[0, none]`.",
  },
] as const satisfies readonly Key[];
