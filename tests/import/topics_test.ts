import assert from "node:assert/strict";
import { templatesOfLevels } from "../../src/import/topics.ts";
import { accepted, LEAST, load } from "../config/support.ts";

Deno.test("a file has to give only the levels that the route's filter leaves open", () => {
  const cases = [["home/+", ["home/{room}"]], ["+/+", ["{site}/{room}"]], ["home/+/+", []]];
  for (const [filter, expected] of cases) {
    const route = `{filter: ${filter}, table: t, levels: {site: 1, room: 2}}`;
    const [table] = accepted(load(`${LEAST}ingest: {routes: [${route}]}`)).ingest!.tables;
    assert.deepEqual(templatesOfLevels(table, [filter]), expected);
  }
});
