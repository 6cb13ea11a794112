/** The manual's table of limits against the table of configuration keys. */
import assert from "node:assert/strict";
import { SCHEMA } from "../../src/config/table/schema.ts";

/** Matches the keys that limit what a client can do. */
const IS_LIMIT = /^broker\.limits\.|^(broker|channels)\..*\.(max_\w+|\w+_max)$/;

Deno.test("the table of limits has every limit, with its default", () => {
  const page = Deno.readTextFileSync(new URL("../../rfcs/manual/limits.md", import.meta.url));
  const table = page.slice(page.indexOf("## All limits"));
  const rows = new Map(table.matchAll(/^\| `(\S+)` \| (.+?) \|/gm).map((row) => [row[1], row[2]]));
  const missing = SCHEMA.filter(({ path }) => IS_LIMIT.test(path) && !rows.has(path));
  assert.deepEqual(missing.map(({ path }) => path), []);
  for (const [path, written] of rows) {
    const key = SCHEMA.find((each) => each.path === path);
    assert.ok(key !== undefined, `${path} is no key`);
    if (typeof key.default === "string" && written.startsWith("`")) {
      assert.equal(written, `\`${key.default}\``, path);
    }
  }
});
