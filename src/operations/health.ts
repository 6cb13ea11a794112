import type { Clock } from "../platform/clock.ts";
import type { Timers } from "../platform/timers.ts";
import { type HttpResponse, jsonResponse } from "./http/message.ts";

/**
 * The health check queues itself behind the publishes that have already arrived. The check fails if
 * it has to wait longer than this.
 */
export const HEALTH_MS = 1_000;

const OK = jsonResponse(200, { status: "ok" });
const UNAVAILABLE = jsonResponse(503, { status: "unavailable" });

/**
 * Answers `/health`. The check waits in line behind the pending publishes, and fails if that takes
 * too long. It ignores storage, bridges and slow consumers, because a restart would not fix their
 * problems.
 *
 * @param turn resolves when the earlier publishes have been processed
 */
export async function health(
  turn: () => Promise<void>,
  clock: Clock,
  timers: Timers,
): Promise<HttpResponse> {
  const asked = clock.monotonic();
  let giveUp!: () => void;
  const late = new Promise<void>((resolve) => giveUp = resolve);
  const timer = timers.after(HEALTH_MS, giveUp);
  await Promise.race([turn(), late]);
  timer.cancel();
  // After a stall of the event loop both promises resolve together, so the elapsed time decides.
  return clock.monotonic() - asked < HEALTH_MS ? OK : UNAVAILABLE;
}
