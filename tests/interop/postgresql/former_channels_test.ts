import assert from "node:assert/strict";
import { assertFormerChannels } from "../../operations/former_channels.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("05 17.50, 05 17.51 former channels and deleted dead letters on PostgreSQL", (t) => {
  const schema = server.schema();
  return assertFormerChannels(
    t,
    { url: server.url, providerKeys: `schema: ${schema}` },
    async () => assert.deepEqual(await findingsIn(server, schema), []),
  );
});
