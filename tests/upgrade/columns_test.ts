import assert from "node:assert/strict";
import { IngestPlant } from "../ingest/plant.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { fixture, routesOf, UPGRADED, UPGRADED_TIMES } from "./columns.ts";
import { RELEASES } from "./contents.ts";

for (const { commit, schema, folder } of RELEASES) {
  Deno.test(`F6 the columns of release ${commit} get today's values and indexes`, async () => {
    const { directory, database } = temporaryPlace();
    Deno.writeFileSync(database, fixture(folder, "columns.db"), { mode: 0o600 });
    {
      await using plant = await IngestPlant.start({ ingest: routesOf(schema) }, database);
      const rows = (sql: string) => plant.sql(sql).map(Object.values);
      assert.deepEqual(rows("PRAGMA integrity_check"), [["ok"]]);
      assert.deepEqual(rows("SELECT name, v FROM things ORDER BY _id"), UPGRADED);
      assert.deepEqual(rows("SELECT * FROM names WHERE name = '2024.10'"), [["2024.10"]]);
      assert.deepEqual(
        rows("SELECT name FROM pragma_index_list('things') ORDER BY 1").flat(),
        ["mine", "things__name", "things__t", "things__tt", "things__v"],
      );
      await plant.publish(["1", "2"].map((last) => ["a", `{"name":8900000000123456789${last}}`]));
      assert.deepEqual(rows("SELECT count(*) FROM things"), [[schema > 20 ? 4 : 5]]);
      if (schema > 20) {
        assert.deepEqual(rows("SELECT ts FROM things LIMIT 3").flat(), UPGRADED_TIMES);
      }
    }
    Deno.removeSync(directory, { recursive: true });
  });
}
