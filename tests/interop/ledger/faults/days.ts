/** The broker is off for days. Readers that are away and a broken link may miss several such times. */
import type { Fault } from "../plan.ts";

const DAY_MS = 86_400_000;

/** @param rounds how often the broker is off for so many `days`, before anybody returns */
export function daysPass(days: number, rounds = 1): Fault {
  return {
    name: `${rounds} times ${days} days`,
    async strike(run) {
      for (const hook of run.hooks.outage) hook(true);
      for (const consumer of run.consumers) {
        if (consumer.random.chance(0.7)) consumer.behave("away");
      }
      for (let round = 0; round < rounds; round++) {
        await run.traffic(30);
        await run.burst();
        await run[run.random.pick(["stop", "kill"] as const)]();
        run.moveClock(days * DAY_MS);
        await run.start();
      }
      for (const hook of run.hooks.outage) hook(false);
    },
  };
}
