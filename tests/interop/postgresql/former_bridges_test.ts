import assert from "node:assert/strict";
import { assertFormerBridges } from "../../bridge/former_bridges.ts";
import { InProcessServer } from "../../support/server.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const database = await serverOfFile();

Deno.test("messages that wait for a former webhook, on PostgreSQL", async (t) => {
  const schema = database.schema();
  await using server = new InProcessServer({
    url: database.url,
    providerKeys: `schema: ${schema}`,
  });
  await assertFormerBridges(t, server);
  await server.stop();
  assert.deepEqual(await findingsIn(database, schema), []);
});
