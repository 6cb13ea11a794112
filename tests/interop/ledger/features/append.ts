/** An `append` channel with durable readers at QoS 1 and 2, and a newcomer who reads it all at the end. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";

const area: Area = { name: "events", kind: "append" };

export const append: Feature = {
  name: "append",
  area,
  configure: (run) => run.set("channels.events", { type: "append" }),
  async start(run) {
    await addReader(run, "events-1", [area], 1);
    await addReader(run, "events-2", [area], 2);
    run.hooks.finish.push(async () => void await addReader(run, "events-replay", [area], 2));
  },
};
