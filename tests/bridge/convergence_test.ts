/** A gateway and a centre go through a seeded series of faults and rule edits. */
import { seeded } from "../support/random.ts";
import { ALL_STEPS, converge, PROVIDER_STEPS } from "./convergence_scenario.ts";
import { memoryDisk, sqliteDisk } from "./disks.ts";

Deno.test("D18.20 after cuts, kills, wipes, restores and rule edits, both sides converge", () =>
  converge(seeded("convergence"), ALL_STEPS, sqliteDisk()));

Deno.test("D18.20 both sides converge if the centre stores in memory", async () => {
  using disk = memoryDisk();
  await converge(seeded("convergence in memory"), PROVIDER_STEPS, disk);
});
