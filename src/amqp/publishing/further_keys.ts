import { NAME } from "../queues/arguments.ts";
import { type FieldValue, textOf } from "../wire/table.ts";

/**
 * The maximum number of routing keys in one `CC` or `BCC` header. The limit exists because all keys
 * are routed without yielding to the event loop.
 */
export const MOST_FURTHER_KEYS = 1_024;

/**
 * Returns the routing keys in a `CC` or `BCC` header. Items that are not valid keys are ignored.
 */
export function furtherKeys(header: FieldValue | undefined): string[] {
  return header?.type === "A" ? header.value.filter(NAME.fits).map((key) => textOf(key)!) : [];
}
