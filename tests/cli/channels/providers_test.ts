import { readsOnlyItsRange, roundTrips, survivesKills } from "./provider_cases.ts";

async function bytesRead(work: () => Promise<unknown>): Promise<number> {
  const soFar = () => Number(/rchar: (\d+)/.exec(Deno.readTextFileSync("/proc/self/io"))![1]);
  const before = soFar();
  await work();
  return soFar() - before;
}

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`S400 an export that is imported and exported again is the same, on ${provider}`, () =>
    roundTrips(provider));

  Deno.test(`S401 an import that is killed and repeated stores each line once, on ${provider}`, () =>
    survivesKills(provider));

  Deno.test(`S402 a day or a topic is exported from a year, on ${provider}`, () =>
    readsOnlyItsRange(provider, bytesRead));
}
