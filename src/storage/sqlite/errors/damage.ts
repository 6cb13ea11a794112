/** Recognises a damaged database by SQLite's code, and tells the main thread of it. */
import { errorText } from "../../../platform/log/log.ts";
import { StorageFailure } from "../../contract.ts";
import {
  isDamaged,
  isFailedRead,
  mayPass,
  SQLITE_CORRUPT,
  SQLITE_NOTADB,
  sqliteCode,
  suggestsFailedRead,
} from "./result_codes.ts";
import { pauseThread } from "../../damage/files/second_read.ts";

export const SALVAGE_ADVICE = "saguin --salvage DAMAGED NEW copies what can still be read";

export class StorageDamaged extends StorageFailure {
  /** @param reason the message without the advice */
  constructor(readonly reason: string, readonly advice = SALVAGE_ADVICE) {
    super("failed", `${reason}; ${advice}`);
  }

  get mayPass(): boolean {
    return suggestsFailedRead(this.reason);
  }
}

/** Damage that SQLite does not notice. It has SQLite's code, so that it takes the same path. */
export class BrokenInvariant extends Error {
  readonly errcode = SQLITE_CORRUPT;
  readonly mayPass = false;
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

/**
 * A storage thread calls this with every error that it survives. Only damage is passed on.
 * @param isSecondTry what may be a failed read is damage only if it was repeated
 */
export function reportDamage(error: unknown, isSecondTry = false): void {
  if (!showsDamage(error) || mayPass(error) && !isSecondTry) return;
  listener?.(errorText(error));
  listener = undefined;
}

/** Blocks a storage thread, unless it has reported damage already. */
export function pauseBeforeSecondRead(): void {
  if (listener !== undefined) pauseThread();
}

/** Runs `work` again if a read fails, and reports a second failure as damage. */
export function repeatingFailedRead<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!mayPass(error)) throw error;
  }
  pauseBeforeSecondRead();
  try {
    return work();
  } catch (error) {
    reportDamage(error, true);
    throw error;
  }
}

/**
 * Runs `work`. If that meets damage, also at a second try, reports it and runs `instead`. A read that
 * SQLite itself calls failed is thrown, because it has ended the transaction.
 * Do not call it within a transaction that writes, since SQLite lets none go on that has met damage.
 */
export function unlessDamaged<T>(work: () => T, instead: (error: unknown) => T): T {
  for (let isSecondTry = false;; isSecondTry = true) {
    try {
      return work();
    } catch (error) {
      if (!isDamaged(error) || isFailedRead(error)) throw error;
      reportDamage(error, isSecondTry);
      if (isSecondTry || !mayPass(error)) return instead(error);
    }
    pauseBeforeSecondRead();
  }
}
