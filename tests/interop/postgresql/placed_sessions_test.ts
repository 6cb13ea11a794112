import { checkPlacements } from "../../wire/delivery/placed_sessions.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const storage = () => ({ url: server.url, providerKeys: `schema: ${server.schema()}` });

Deno.test("D11.46 an absent subscriber gets a channel's new records, and keeps its session, on PostgreSQL", (test) =>
  checkPlacements(test, storage, ["a reload adds the channel", "a restart brings it back"]));
