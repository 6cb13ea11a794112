import { assertIndexesChangeNothing } from "../../ingest/indexes.ts";
import { PostgresServer } from "./support/server.ts";

Deno.test("N11 an index never changes a query's answer", async () => {
  await using server = await PostgresServer.start(
    undefined,
    "fsync = off\nenable_seqscan = off\njit = off",
  );
  await assertIndexesChangeNothing(server.url, (_broker, text) => server.sql("saguin", text));
});
