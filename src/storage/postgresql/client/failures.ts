import { errorText } from "../../../platform/log/log.ts";
import {
  DiskFull,
  isUnavailable,
  StorageFailure,
  StorageHeld,
  StorageUnavailable,
} from "../../contract.ts";
import type { Failure } from "../../database/requests/messages.ts";
import { ConnectionLost, detailOf, sqlState } from "./connection.ts";
import { Raised } from "./statement.ts";

const DISK_FULL = "53100";
const HAS_DEPENDENTS = "2BP01";
const NUL_IN_TEXT = "22021";
/** A broken connection, a read-only server, no resources, a lock, a timeout, a shutdown or an I/O error. */
const UNAVAILABLE = /^(08|25006|53|55000|55P03|57|58030)/;

/** The server has not answered in time, or no longer serves this broker. */
export class ServerAway extends Error {}

export const NEEDS_RIGHTS = "the user needs every right on the schema and its tables";

const ADVICE = new Map([
  [DISK_FULL, "the disk of the server is full"],
  [HAS_DEPENDENTS, "drop that object, start the broker, and create the object again"],
  ["57014", "look for a lock or a slow disk, or raise statement_timeout"],
  ["42501", NEEDS_RIGHTS],
  ["42P01", "the user may have lost USAGE on the schema"],
]);

/** Another broker owns the schema. */
export class SchemaHeld extends Error {}

export function failureOf(error: unknown, place: string): Failure {
  if (error instanceof DiskFull) return { kind: "full", text: error.message, diskFull: true };
  const code = sqlState(error) ?? "";
  const isAway = error instanceof ConnectionLost || error instanceof ServerAway ||
    isUnavailable(error) || UNAVAILABLE.test(code);
  const away = isAway && { unavailable: true as const };
  if (error instanceof StorageFailure) return { kind: error.kind, text: error.message, ...away };
  const advice = ADVICE.has(code) ? `; ${ADVICE.get(code)}` : "";
  // The detail of other errors may quote a payload, which does not belong in the log.
  const dependents = code === HAS_DEPENDENTS ? ` (${detailOf(error)})` : "";
  return {
    kind: code === DISK_FULL || code === Raised.Full ? "full" : "failed",
    text: `storage ${place}: ${errorText(error)}${dependents}${advice}`,
    ...(code === Raised.Refused || code === Raised.Full) && { decided: true },
    ...code === DISK_FULL && { diskFull: true },
    ...code === NUL_IN_TEXT && { unstorable: true },
    ...away,
  };
}

export function storageFailure(error: unknown, place: string): StorageFailure {
  const { kind, text, diskFull, unavailable } = failureOf(error, place);
  if (error instanceof SchemaHeld) return new StorageHeld(kind, text, { cause: error });
  if (diskFull) return new DiskFull(text, { cause: error });
  if (unavailable) return new StorageUnavailable(kind, text, { cause: error });
  return new StorageFailure(kind, text, { cause: error });
}

/**
 * Returns true if a single row may have caused the error: invalid data, a constraint, a key that is
 * too long, a user's trigger, or a damaged page.
 */
export function isFaultOfRow(error: unknown): boolean {
  const code = sqlState(error) ?? "";
  return code === Raised.Refused || /^(21|22|23|54|P0)/.test(code) || isCorruption(error);
}

/** The codes are `data_corrupted` and `index_corrupted`. */
export function isCorruption(error: unknown): boolean {
  return /^XX00[12]$/.test(sqlState(error) ?? "");
}
