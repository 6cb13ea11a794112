import { playSlips } from "../../server/slips/site.ts";
import { RETENTION_SLIPS } from "../../server/slips/slips.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("a slip of retention that is taken back loses nothing on PostgreSQL", (context) =>
  playSlips(context, RETENTION_SLIPS, () => {
    const schema = server.schema();
    return {
      options: { url: server.url, providerKeys: `schema: ${schema}` },
      select: async (sql) => (await server.sql(schema, sql)).map(([cell]) => cell),
    };
  }));
