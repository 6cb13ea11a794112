/** Sessions that read ordinary topics and channels together, so that all share one window. */
import { addReader } from "../clients/mqtt_reader.ts";
import type { Feature } from "../plan.ts";

export const mixed: Feature = {
  name: "mixed",
  async start(run) {
    await addReader(run, "mixed-1", run.areasOf("broadcast", "append", "latest"), 1);
    await addReader(run, "mixed-2", run.areasOf("broadcast", "append"), 2);
    await addReader(run, "mixed-all-2", run.areasOf("broadcast", "append", "latest"), 2);
  },
};
