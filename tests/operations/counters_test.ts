import { openDatabase } from "../support/database.ts";
import { assertCounters } from "./counters.ts";

Deno.test("counters, states and devices", (t) =>
  assertCounters(t, {}, ({ broker }, sql) => {
    using database = openDatabase(broker.database);
    return Promise.resolve(database.prepare(sql).all().map(Object.values));
  }));
