import { openDatabase } from "../support/database.ts";
import { assertIndexesChangeNothing } from "./indexes.ts";

Deno.test("N11 an index never changes a query's answer", () =>
  assertIndexesChangeNothing(undefined, (broker, text) => {
    using database = openDatabase(broker.database);
    database.exec(text);
  }));
