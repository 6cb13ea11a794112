import { assertMutes } from "../../alerts/mute_model.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("K31 K32 on PostgreSQL, mutes and the history outlast kills and clock steps", () =>
  assertMutes("mutes on PostgreSQL", {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
  }));
