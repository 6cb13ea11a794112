import { playOverProcess } from "../readers/over_process.ts";
import { CAMPAIGN } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";

Deno.test("over SIGKILL, a channel gives a reader all that ordinary topics give it", async () => {
  const { seed } = seeded("twin readers over SIGKILL");
  for (let i = 0; i < CAMPAIGN; i++) await playOverProcess(seed + i);
});
