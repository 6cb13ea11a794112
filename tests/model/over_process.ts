import type { BrokerOptions } from "../support/broker_process.ts";
import { Random } from "../support/random.ts";
import { SpawnedBroker } from "./spawned_broker.ts";
import { Runner } from "./runner.ts";
import { draw, type Schedule, type StorageKind } from "./schedule.ts";

/** Steps of one schedule: each of them waits for a real broker to come to rest. */
const STEPS = 25;

/** Retention runs on real time here, and would move floors between two steps. */
function untrimmed({ storage, steps }: Schedule): Schedule {
  return { storage, steps: steps.filter((step) => !/trail|brief/.test(JSON.stringify(step))) };
}

/** Runs the schedule of a seed against the executable. */
export async function runOverProcess(
  seed: number,
  storage: StorageKind,
  config: BrokerOptions = {},
): Promise<void> {
  const schedule = untrimmed(draw(new Random(seed), storage, STEPS));
  await using testBroker = await SpawnedBroker.open(storage, config);
  const failure = await Runner.run(testBroker, schedule);
  if (failure === undefined) return;
  throw new Error(
    `SAGUIN_SEED=${seed} breaks ${failure.rule} at step ${failure.step}: ${failure.message}\n` +
      schedule.steps.map((step) => `  ${JSON.stringify(step)}`).join("\n"),
  );
}
