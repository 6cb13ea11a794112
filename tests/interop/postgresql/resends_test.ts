import { resendInBusyFleet } from "../../bridge/resends_scenario.ts";
import { seeded } from "../../support/random.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("D18.80 a centre on PostgreSQL recognises what gateways send again", () =>
  resendInBusyFleet(seeded("resends"), 2, {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
  }));
