import { assertWaits } from "../../ingest/waiting.ts";
import { PostgresServer } from "./support/server.ts";

Deno.test("N35 QoS 0 rows wait as they do for a file", async (t) => {
  await using server = await PostgresServer.start();
  await assertWaits({ url: server.url, sql: (_, statement) => server.sql("saguin", statement) }, t);
});
