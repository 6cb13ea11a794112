import { openDatabase } from "../support/database.ts";
import { importScenario } from "./scenario.ts";
import { undoScenario } from "./undo.ts";

Deno.test("N40 an import into SQLite stores each line once, at its own time", (t) =>
  importScenario(t, {}, (broker, table) => {
    using database = openDatabase(broker.database, { readOnly: true });
    return Number(database.prepare(`SELECT count(*) AS n FROM ${table}`).get()!.n);
  }));

Deno.test("N40 an import into SQLite is taken back after its rows have expired", () =>
  undoScenario());
