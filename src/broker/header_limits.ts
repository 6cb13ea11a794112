/** The limits on the User Properties of a publish. */
import { type Headers, utf8Length } from "../storage/record.ts";
import type { Context } from "./context.ts";
import { Reason, type Refusal } from "./refusals/reason.ts";

export function headersRefusal(
  headers: Headers,
  { maxHeaderCount, maxHeaderBytes }: Context["limits"],
): Refusal | undefined {
  if (headers.length > maxHeaderCount) {
    return {
      code: Reason.QuotaExceeded,
      reason: `more User Properties than limits.max_header_count (${maxHeaderCount})`,
      limit: "max_header_count",
    };
  }
  let bytes = 0;
  for (const [name, value] of headers) bytes += utf8Length(name) + utf8Length(value);
  if (bytes <= maxHeaderBytes) return undefined;
  return {
    code: Reason.QuotaExceeded,
    reason: `User Properties larger than limits.max_header_bytes (${maxHeaderBytes})`,
    limit: "max_header_bytes",
  };
}
