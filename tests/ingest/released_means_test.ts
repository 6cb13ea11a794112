import { releasedRollup } from "./means.ts";

Deno.test(releasedRollup({}, (plant, sql) => plant.sql(sql).map(Object.values)));
