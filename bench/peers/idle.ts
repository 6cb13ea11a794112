/** The memory of an idle broker and of idle connections. */
import { sleep } from "../../tests/support/wait.ts";
import { contenders, plainSaguin } from "../support/brokers.ts";
import { idleMemory } from "../support/idle_memory.ts";
import { alternating, median, residentBytes, whole } from "../support/measure.ts";
import { besideEach, type Comparison, type Plan } from "./report.ts";

export const IDLE_MEMORY = "MiB when idle";

export async function idleRows({ rounds, smoke }: Plan): Promise<Comparison[]> {
  const connections = smoke ? 100 : 10_000;
  const [ours, theirs] = await alternating(
    Math.min(rounds, 3),
    contenders(["synced", "mosquitto"]),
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
  await using plain = await plainSaguin("saguin", {}).start();
  await using mosquitto = await contenders(["mosquitto"])[0].start();
  await sleep(smoke ? 0 : 10_000);
  const empty = [plain, mosquitto];
  return [...besideEach(IDLE_MEMORY, empty, empty.map(({ pid }) => residentBytes(pid) / 2 ** 20)), {
    what,
    ours: mib(ours),
    peer: "mosquitto",
    theirs: mib(theirs),
  }];
}
