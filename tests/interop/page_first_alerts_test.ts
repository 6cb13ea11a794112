import { WALKS_OF_CI, walkToAlerts } from "./first_alerts.ts";

Deno.test("only the bad one of two devices reaches a webhook, for two kinds of device", (t) =>
  walkToAlerts(t, WALKS_OF_CI));
