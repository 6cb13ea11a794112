import { importScenario } from "../../import/scenario.ts";
import { undoScenario } from "../../import/undo.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("N40 an import into PostgreSQL stores each line once, at its own time", (t) =>
  importScenario(
    t,
    { url: server.url },
    async (_, table) => (await server.sql("saguin", `SELECT count(*)::int FROM ${table}`))[0][0],
  ));

Deno.test("N40 an import into PostgreSQL is taken back after its rows have expired", () =>
  undoScenario(server.url));
