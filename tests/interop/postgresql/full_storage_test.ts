import { takeEveryWay } from "../../crash/full_storage/ways.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("I18 at the max_bytes of PostgreSQL, every way keeps its promise or tells its client", () =>
  takeEveryWay({ options: { url: server.url, providerKeys: "max_bytes: 2MiB" } }));
