import type { Ingest } from "../../ingest/ingest.ts";
import { datedFrom, systemClock, toMilliseconds } from "../../platform/time/clock.ts";
import { errorText, type Log } from "../../platform/log/log.ts";
import type { ClockStep } from "../../platform/time/stepping_clock.ts";
import type { Timers } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";

/** An idle broker would otherwise never read the clock, and not notice that it was set. */
const LOOK_EVERY_MS = 1_000;

/** Corrects stored timestamps whenever the system clock is set. `stepped` is called first. */
export function followClockSteps(
  providers: readonly Provider[],
  tables: () => Ingest | undefined,
  timers: Timers,
  log: Log,
  stepped: (step: ClockStep) => void,
  sweep: () => void,
): void {
  systemClock.follow(async (step) => {
    const fields = { by_ms: toMilliseconds(step.by) };
    log.warn(
      "the system clock was set; the times stored since the start are being corrected",
      fields,
    );
    stepped(step);
    const moved = Promise.withResolvers<void>();
    const rollups = tables()?.maintenance.followStep(step, moved.promise);
    const outcomes = await Promise.allSettled(
      providers.map((each) => each.restamp(step, rollups?.ready)),
    );
    moved.resolve();
    tables()?.rowsMoved();
    await rollups?.done;
    // A machine that always boots in 1970 may never run until the next regular sweep.
    if (step.from < datedFrom(systemClock.wall())) sweep();
    const failed = outcomes.find((outcome) => outcome.status === "rejected");
    if (failed === undefined) log.info("the stored times were corrected to the new clock", fields);
    else {
      log.error(
        "some stored times could not be corrected to the new clock; retention may delete those records early or late",
        {
          ...fields,
          error: errorText(failed.reason),
        },
      );
    }
  });
  const look = () => {
    systemClock.wall();
    timers.after(LOOK_EVERY_MS, look, "roughly");
  };
  look();
}
