import type { BrokerOptions, BrokerProcess, Place } from "../../tests/support/broker_process.ts";
import { processorSeconds } from "../support/measure.ts";

export type ProviderKind = "sqlite" | "memory";

/** Measures once. @return the broker's processor time for one unit of the job, in seconds */
export type Measure = (broker: BrokerProcess, size: number) => Promise<number>;

/** Something that grows in a broker, and the jobs whose cost must not grow with it. */
export interface Scene {
  /** What is counted, and the word for `--only`. */
  readonly name: string;
  readonly sizes: readonly [number, number, number];
  readonly shortSizes: readonly [number, number];
  readonly providers: readonly ProviderKind[];
  config(place: Place): BrokerOptions;
  /** @param configure replaces parts of the configuration for the next start */
  grow(
    broker: BrokerProcess,
    from: number,
    to: number,
    configure: (config: BrokerOptions) => void,
  ): Promise<void>;
  readonly rows: Readonly<Record<string, Measure>>;
  end?(): void;
}

/** Nanoseconds that each thread of a process has run. */
function threadTimes(pid: number): Map<string, number> {
  const times = new Map<string, number>();
  for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
    try {
      times.set(name, parseInt(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`)));
    } catch (error) {
      // Idle threads of the runtime's pool end at any time; the first thread never does.
      if (name === String(pid)) throw error;
    }
  }
  return times;
}

/** The processor time that the broker spends while `job` runs, for each of its `units`. */
export async function cost(
  broker: BrokerProcess,
  units: number,
  job: () => Promise<unknown>,
): Promise<number> {
  const before = threadTimes(broker.pid);
  await job();
  let spent = 0;
  for (const [thread, time] of threadTimes(broker.pid)) spent += time - (before.get(thread) ?? 0);
  return spent / 1e9 / units;
}

/** The cost of a job that is done `times`, one after the other. */
export function costOfEach(
  broker: BrokerProcess,
  times: number,
  job: (i: number) => Promise<unknown>,
): Promise<number> {
  return cost(broker, times, async () => {
    for (let i = 0; i < times; i++) await job(i);
  });
}

/** The processor time of the children of this process that have ended, in seconds. */
function childrenSeconds(): number {
  const stat = Deno.readTextFileSync("/proc/self/stat");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

export const stopAndStart: Measure = async (broker, size) => {
  const before = childrenSeconds() + processorSeconds(broker.pid);
  const { code } = await broker.stop();
  if (code !== 0) throw new Error(`the stop ended with ${code}`);
  await broker.startAgain();
  return (childrenSeconds() + processorSeconds(broker.pid) - before) / size;
};
