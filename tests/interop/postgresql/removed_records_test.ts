import { checkRemoval, REMOVALS } from "../../wire/delivery/removed_records.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

for (const removal of REMOVALS) {
  Deno.test(`D16.30 no reader gets what was removed by ${removal}, on PostgreSQL`, (test) =>
    checkRemoval(test, removal, { url: server.url, providerKeys: `schema: ${server.schema()}` }));
}
