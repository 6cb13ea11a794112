import { NAME } from "../queues/arguments.ts";
import { type FieldValue, textOf } from "../wire/table.ts";

/** Routing keys of one `CC` or `BCC` header. Each is routed on its own, in one turn. */
export const MOST_FURTHER_KEYS = 1_024;

/** The routing keys in a `CC` or `BCC` header. Items that are no keys are ignored. */
export function furtherKeys(header: FieldValue | undefined): string[] {
  return header?.type === "A" ? header.value.filter(NAME.fits).map((key) => textOf(key)!) : [];
}
