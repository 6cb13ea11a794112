import { assertCounters } from "../../operations/counters.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("counters, states and devices on PostgreSQL", (t) => {
  const schema = server.schema();
  const options = { url: server.url, providerKeys: `schema: ${schema}` };
  return assertCounters(t, options, (_, sql) => server.sql(schema, sql));
});
