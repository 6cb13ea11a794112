/** Sets `defaults: 2027`. Everybody is owed what they were owed without it. */
import type { Feature } from "../plan.ts";

export const defaults: Feature = {
  name: "defaults",
  configure: (run) => run.set("defaults", 2027),
  start: () => Promise.resolve(),
};
