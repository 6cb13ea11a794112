/** A `latest` channel. Its reader may miss values, but it ends with the newest and never goes back. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import { expectLastValues, expectStoredValues } from "./last_values.ts";

const area: Area = { name: "state", kind: "latest" };

export const latest: Feature = {
  name: "latest",
  area,
  configure: (run) => run.set("channels.state", { type: "latest" }),
  async start(run) {
    const { reading } = await addReader(run, "state-1", [area], 1);
    run.hooks.answered.push(
      () => expectLastValues(run, area, reading.destination),
      () => expectStoredValues(run, area),
    );
  },
};
