/** Ordinary topics, read by durable sessions at QoS 1 and 2. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area } from "../ledger.ts";
import type { Feature } from "../plan.ts";

const area: Area = { name: "plain", kind: "broadcast" };

export const topics: Feature = {
  name: "topics",
  area,
  async start(run) {
    await addReader(run, "plain-1", [area], 1);
    await addReader(run, "plain-2", [area], 2);
  },
};
