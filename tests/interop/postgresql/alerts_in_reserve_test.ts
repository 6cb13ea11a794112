import { alertsOutlastRestart } from "../../alerts/in_reserve.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("S185 on PostgreSQL, alerts that fire at max_bytes outlast a restart", () =>
  alertsOutlastRestart({
    url: server.url,
    providerKeys: `schema: ${server.schema()}\nmax_bytes: 2MiB`,
  }));
