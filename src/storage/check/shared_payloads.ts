/**
 * Checks the references from retained messages to their shared payloads in the broadcast log.
 * `../shared_payload.ts` describes both kinds of record.
 */
import { BROADCAST_LOG } from "../contract.ts";
import { IN_BROADCAST_LOG } from "../in_flight.ts";
import type { Offset } from "../record.ts";
import type { CheckFindings } from "./report.ts";

/** A record of the broadcast log that stands for a message with a shared payload. */
export interface PayloadReference {
  readonly offset: Offset;
  /** The payload of the reference, which should be the offset of a shared payload in digits. */
  readonly digits: string;
  /** Whether the named record is a shared payload. Undefined means that the record is missing. */
  readonly namesPayload: boolean | undefined;
  readonly inFlight: boolean;
}

/**
 * Reports a damaged reference. A missing payload is damage only if the reference is in flight,
 * because a full provider deletes the payloads of waiting references.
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
 * Returns an SQL query for all references. Its columns are the four fields of `PayloadReference`,
 * with 0 and 1 for the booleans.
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

/** Converts the columns of one row of `referencesSql`. */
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
