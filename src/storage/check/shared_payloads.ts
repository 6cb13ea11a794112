/**
 * Checks stored retained messages that share one copy of their payload. Each must refer to a valid
 * payload record in the log that stores the sessions' pending messages. `../shared_payload.ts`
 * describes the format.
 */
import { BROADCAST_LOG } from "../contract.ts";
import { IN_BROADCAST_LOG } from "../in_flight.ts";
import type { Offset } from "../record.ts";
import type { CheckFindings } from "./report.ts";

/**
 * A stored message whose payload is kept in another record, so that several messages can share one
 * copy.
 */
export interface PayloadReference {
  readonly offset: Offset;
  /**
   * The text that a stored message has in place of its shared payload. If valid, it is the decimal
   * offset of the record that holds the payload.
   */
  readonly digits: string;
  /**
   * Whether the record that a message refers to really is a shared payload (one stored once for
   * several messages). Undefined if that record is missing.
   */
  readonly namesPayload: boolean | undefined;
  readonly inFlight: boolean;
}

/**
 * Checks a stored message that refers to a shared payload, and reports any damage.
 *
 * A missing payload counts as damage only if the message is in flight. For a message that is still
 * queued it is normal, because full storage deletes such payloads.
 */
export function checkReference(reference: PayloadReference, findings: CheckFindings): void {
  const { offset, digits, namesPayload, inFlight } = reference;
  if (!/^[1-9]\d*$/.test(digits) || Number(digits) >= offset) {
    findings.add("has damaged references to shared payloads", `at offset ${offset}`);
  } else if (namesPayload === false) {
    findings.add("has references to records that are no shared payloads", `${offset} to ${digits}`);
  } else if (namesPayload === undefined && inFlight) {
    findings.add("has messages in flight without their shared payload", `${offset} to ${digits}`);
  }
}

/**
 * Returns an SQL query for all records that refer to a shared payload. Its columns are the four
 * fields of `PayloadReference`, with 0 and 1 for the booleans.
 * @param digits the SQL expression that reads the column `r.payload` as text
 * @param named the SQL expression that reads the same column as a number, and never fails
 */
export function referencesSql(digits: string, named: string): string {
  return `SELECT r."offset", ${digits} AS digits,
      (SELECT CASE WHEN group_copy = 1 AND only_for <> '' AND qos = 0 THEN 1 ELSE 0 END FROM records p
        WHERE p.channel = r.channel AND p."offset" = ${named}) AS names_payload,
      CASE WHEN r."offset" IN (SELECT "offset" FROM session_inflight WHERE ${IN_BROADCAST_LOG})
        THEN 1 ELSE 0 END AS in_flight
    FROM records r
    WHERE r.channel = '${BROADCAST_LOG}' AND r.group_copy = 1 AND r.only_for <> '' AND r.qos > 0`;
}

/** Converts one result row of the query `referencesSql` into a `PayloadReference`. */
export function referenceIn(
  [offset, digits, names, inFlight]: readonly unknown[],
): PayloadReference {
  return {
    offset: Number(offset),
    digits: `${digits}`,
    namesPayload: names === null ? undefined : names === 1,
    inFlight: inFlight === 1,
  };
}
