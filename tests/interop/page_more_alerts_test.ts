import { OTHER_WALKS, walkToAlerts } from "./first_alerts.ts";

Deno.test("only the bad one of two devices reaches a webhook, for the other kinds of device", (t) =>
  walkToAlerts(t, OTHER_WALKS));
