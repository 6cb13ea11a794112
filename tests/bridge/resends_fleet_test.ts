import { seeded } from "../support/random.ts";
import { resendInBusyFleet } from "./resends_scenario.ts";

Deno.test("D18.80 a busy centre stores each reading once, through kills and with a cloned card", () =>
  resendInBusyFleet(seeded("resends"), 3));
