import { resendInBusyFleet } from "../../bridge/resends_scenario.ts";
import { hasHistory, releasedCommand } from "../../support/releases.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test({
  name: "D18.80 a centre on PostgreSQL recognises what gateways of 0.4.0 and 0.5.0 send again",
  ignore: !hasHistory(),
  fn: () =>
    resendInBusyFleet(
      seeded("resends of releases"),
      ["0ae012c6", "391b364c"].map(releasedCommand),
      { url: server.url, providerKeys: `schema: ${server.schema()}` },
    ),
});
