import { assertSessionsKeptApart, Namesakes } from "../../auth/namesakes.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("G1.8 a namesake neither resumes nor ends a session, on PostgreSQL", async () => {
  const storage = { url: server.url, providerKeys: `schema: ${server.schema()}` };
  await using site = await Namesakes.start(storage);
  await assertSessionsKeptApart(site);
});
