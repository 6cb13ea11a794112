/** Recognises a damaged database by SQLite's code, and tells the main thread of it. */
import { errorText } from "../../platform/log/log.ts";
import { StorageFailure } from "../contract.ts";
import { isDamaged, SQLITE_CORRUPT, SQLITE_NOTADB, sqliteCode } from "../lock.ts";

export const SALVAGE_ADVICE = "saguin --salvage DAMAGED NEW copies what can still be read";

export class StorageDamaged extends StorageFailure {
  /** @param reason the message without the advice */
  constructor(readonly reason: string) {
    super("failed", `${reason}; ${SALVAGE_ADVICE}`);
  }
}

/** Damage that SQLite does not notice. It has SQLite's code, so that it takes the same path. */
export class BrokenInvariant extends Error {
  readonly errcode = SQLITE_CORRUPT;
}

let listener: ((error: string) => void) | undefined;

/** Returns true if SQLite has reported damage, in this error or in one of its causes. */
export function showsDamage(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return isDamaged(error) || sqliteCode(error) === SQLITE_NOTADB || showsDamage(error.cause);
}

/** Returns the text of an error, and with damage also the command that helps. */
export function advisedText(error: unknown): string {
  return errorText(error) + (showsDamage(error) ? `; ${SALVAGE_ADVICE}` : "");
}

/** `tell` hears of the first damage on this thread, which serves one database. */
export function onFirstDamage(tell: (error: string) => void): void {
  listener = tell;
}

/** A storage thread calls this with every error that it survives. Only damage is passed on. */
export function reportDamage(error: unknown): void {
  if (!showsDamage(error)) return;
  listener?.(errorText(error));
  listener = undefined;
}

/**
 * Runs `work`. If that meets damage, reports it and runs `instead`. SQLite refuses to commit a
 * transaction that has met damage.
 */
export function unlessDamaged<T>(work: () => T, instead: (error: unknown) => T): T {
  try {
    return work();
  } catch (error) {
    if (!isDamaged(error)) throw error;
    reportDamage(error);
    return instead(error);
  }
}
