/** Retained messages on ordinary topics: a session gets each of them, and a newcomer the newest. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import { expectStoredValues } from "./last_values.ts";

const area: Area = { name: "status", kind: "broadcast", retain: true };

export const retained: Feature = {
  name: "retained",
  area,
  async start(run) {
    await addReader(run, "status-2", [area], 2);
    run.hooks.answered.push(() => expectStoredValues(run, area));
  },
};
