import { OTHER_SCENES, playScenes } from "./offered_alerts.ts";

Deno.test("the offered alert is the right one for further kinds of device", (t) =>
  playScenes(t, OTHER_SCENES));
