/** A bridge whose broker stores in PostgreSQL. */
import { parkSkipAndRetry } from "../../bridge/parking_scenario.ts";
import { Server } from "./support/server.ts";

Deno.test("D18.11 topics are parked, skipped and retried on PostgreSQL", async () => {
  await using server = await Server.start();
  await parkSkipAndRetry({ url: server.url });
});
