import { playScenes, SCENES_OF_CI } from "./offered_alerts.ts";

Deno.test("the offered alert sends the bad state to a webhook, and not the good one", (t) =>
  playScenes(t, SCENES_OF_CI));
