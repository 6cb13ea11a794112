import { openDatabase } from "../support/database.ts";
import { assertFinerSources } from "./finer_sources.ts";

Deno.test("an increase does not depend on the range", (t) =>
  assertFinerSources(t, {}, ({ broker }, sql) => {
    using database = openDatabase(broker.database);
    return Promise.resolve(database.prepare(sql).all().map(Object.values));
  }));
