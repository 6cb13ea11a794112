import { checkRecords } from "../../http/records/provider_cases.ts";
import { serverOfFile, urlOf } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("H2.1 records are read over HTTP from PostgreSQL", (test) =>
  checkRecords(test, { url: urlOf(server) }));
