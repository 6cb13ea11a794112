import type { Clock } from "../platform/time/clock.ts";
import type { Timers } from "../platform/time/timers.ts";
import { type HttpResponse, jsonResponse } from "../listeners/http/message.ts";
import { endsWithin } from "../platform/async/waiting.ts";

export const HEALTH_MS = 1_000;

const OK = jsonResponse(200, { status: "ok" });
const UNAVAILABLE = jsonResponse(503, { status: "unavailable" });

/**
 * Answers 200 if the broker processes the pending publishes within `HEALTH_MS`. Problems with
 * storage, bridges or slow consumers are ignored, because restarting the broker would not fix them.
 * @param turn resolves when the pending publishes have been processed
 */
export async function health(
  turn: () => Promise<void>,
  clock: Clock,
  timers: Timers,
): Promise<HttpResponse> {
  const asked = clock.monotonic();
  await endsWithin(turn(), HEALTH_MS, timers);
  // After a stall of the event loop both promises resolve together, so the elapsed time decides.
  return clock.monotonic() - asked < HEALTH_MS ? OK : UNAVAILABLE;
}
