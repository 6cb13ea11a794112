import type { Timers } from "../time/timers.ts";

/** Stops waiting for `work` when `signal` is aborted, and throws its reason. The work goes on. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    else signal.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

export const NATIVE_TIMERS: Pick<Timers, "after"> = {
  after(ms, fire) {
    const timer = setTimeout(fire, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Returns false if `work` has not ended after `ms`. The work goes on. */
export async function endsWithin(
  work: unknown,
  ms: number,
  timers = NATIVE_TIMERS,
): Promise<boolean> {
  const late = Promise.withResolvers<boolean>();
  const timer = timers.after(ms, () => late.resolve(false));
  try {
    return await Promise.race([Promise.resolve(work).then(() => true), late.promise]);
  } finally {
    timer.cancel();
  }
}
