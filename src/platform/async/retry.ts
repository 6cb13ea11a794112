import type { Log, LogFields } from "../log/log.ts";
import type { Timer, Timers } from "../time/timers.ts";

export const RETRY_MS = 1_000;

interface RetryContext {
  readonly log: Log;
  readonly timers: Timers;
}

export function retryLater(timers: Timers, again: () => void): Timer {
  return timers.after(RETRY_MS, again);
}

/** The promise never resolves once the timers have been stopped. */
export function retryDelay(timers: Timers): Promise<void> {
  return new Promise((resolve) => retryLater(timers, resolve));
}

export function logAndRetry(
  msg: string,
  fields: LogFields,
  context: RetryContext,
  again: () => void,
): Timer {
  context.log.error(msg, fields);
  return retryLater(context.timers, again);
}

export function logAndWait(msg: string, fields: LogFields, context: RetryContext): Promise<void> {
  context.log.error(msg, fields);
  return retryDelay(context.timers);
}

/** Returns a function whose calls share one run of `work`. After a failure, the next call tries again. */
export function untilItWorks<T>(
  work: () => Promise<T>,
  failed: (error: unknown) => T | Promise<T> = (error) => Promise.reject(error),
): () => Promise<T> {
  let run: Promise<T> | undefined;
  return () =>
    run ??= work().catch((error) => {
      run = undefined;
      return failed(error);
    });
}
