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
 * Answers `/health`. Checks that publishes are being processed, by waiting in line behind the
 * publishes that have already arrived. The check reports only failures that a restart would fix, so
 * it ignores storage, bridges and slow consumers.
 *
 * @param turn resolves when the publishes that arrived earlier have had their turn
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
