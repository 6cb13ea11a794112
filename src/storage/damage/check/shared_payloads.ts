/**
 * Checks the references to shared payloads. When a retained message is queued for many sessions,
 * its payload is stored only once. Each queued message must refer to a valid record with that
 * payload. `logs/shared_payload.ts` describes the format.
 */
import { BROADCAST_LOG } from "../../contract.ts";
import { IN_BROADCAST_LOG } from "../../sessions/in_flight.ts";
import type { Offset } from "../../record.ts";
import type { CheckFindings } from "./report.ts";

interface PayloadReference {
  readonly offset: Offset;
  /**
   * The reference to a shared payload, which a stored message has instead of its own payload. A
   * valid reference is a decimal number: the offset of the record that holds the payload.
   */
  readonly digits: string;
  /**
   * True if this reference points to a shared payload, and false if it points to another kind of
   * record. Undefined if the record is missing.
   */
  readonly namesPayload: boolean | undefined;
  readonly inFlight: boolean;
}

/**
 * The broker deletes payloads when storage is full, so a missing one is reported only for a message
 * in flight in a log that was tampered with (see `CheckedLog`).
 */
export function checkReference(
  reference: PayloadReference,
  tampered: boolean,
  findings: CheckFindings,
): void {
  const { offset, digits, namesPayload, inFlight } = reference;
  if (!/^[1-9]\d*$/.test(digits) || Number(digits) >= offset) {
    findings.add("has damaged references to shared payloads", `at offset ${offset}`);
  } else if (namesPayload === false) {
    findings.add("has references to records that are no shared payloads", `${offset} to ${digits}`);
  } else if (namesPayload === undefined && inFlight && tampered) {
    findings.add("has messages in flight without their shared payload", `${offset} to ${digits}`);
  }
}

/**
 * Returns an SQL query that finds all messages that refer to a shared payload.
 *
 * Such a message has no payload of its own. Its column `r.payload` holds the offset of the shared
 * payload, as decimal digits. SQLite and PostgreSQL need different SQL to read that column.
 * @param digits SQL that returns those digits as text, so that their format can be checked
 * @param named SQL that returns the offset as a number, to look up the shared payload. It must not
 * fail on invalid digits.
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
