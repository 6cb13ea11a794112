import { assertFinerSources } from "../../operations/finer_sources.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("an increase does not depend on the range on PostgreSQL", (t) => {
  const schema = server.schema();
  const options = { url: server.url, providerKeys: `schema: ${schema}` };
  return assertFinerSources(t, options, (_, sql) => server.sql(schema, sql));
});
