/** The memory of idle connections. */
import { contenders } from "../support/brokers.ts";
import { idleMemory } from "../support/idle_memory.ts";
import { alternating, median, whole } from "../support/measure.ts";
import type { Comparison, Plan } from "./report.ts";

export async function idleRows({ rounds, smoke }: Plan): Promise<Comparison[]> {
  const connections = smoke ? 100 : 10_000;
  const [ours, theirs] = await alternating(
    rounds,
    contenders(["committed", "mosquitto"]),
    async (contender) => {
      await using broker = await contender.start();
      return await idleMemory(broker, {
        connections,
        level: 4,
        settleMs: 0,
        idleMs: smoke ? 0 : 1_000,
      });
    },
  );
  const mib = (runs: typeof ours) => median(runs.map(({ idle }) => idle)) / 2 ** 20;
  const what = `MiB with ${whole(connections)} idle connections`;
  return [{ what, ours: mib(ours), peer: "mosquitto", theirs: mib(theirs) }];
}
