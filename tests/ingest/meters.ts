/** Simulated meters, whose true use is known. */
import * as fc from "fast-check";

const EPISODE = fc.record({
  uses: fc.array(fc.integer({ min: 8, max: 12 }), { minLength: 20, maxLength: 26 }),
  fault: fc.constantFrom(
    "restart",
    "night",
    "dropout",
    "spike",
    "dip",
    "boot",
    "shutdown",
    "silence",
  ),
  length: fc.integer({ min: 1, max: 30 }),
});

/** Gives what a meter reports at equal intervals, with its use since the last true reading. */
export const SIMULATED_METER = fc.array(EPISODE, { minLength: 4, maxLength: 6 }).map((episodes) => {
  let total = 5_000;
  const reports: { value: number | null; use: number }[] = [{ value: total, use: 0 }];
  const count = (use: number) => {
    total += use;
    reports.push({ value: total, use });
  };
  for (const { uses, fault, length } of episodes) {
    uses.forEach(count);
    const zeros = Array(length).fill(0);
    const wild = total + 130 * length ** 3;
    const values = {
      restart: [],
      night: zeros,
      dropout: zeros,
      spike: [wild],
      dip: [total - 130],
      boot: [...zeros, wild],
      shutdown: [wild, ...zeros],
      silence: zeros.map(() => null),
    }[fault];
    reports.push(...values.map((value) => ({ value, use: 0 })));
    if (fault === "restart" || fault === "night") total = 0;
  }
  count(10);
  return reports;
});
