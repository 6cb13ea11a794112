import assert from "node:assert/strict";
import { Documents } from "../../src/import/documents.ts";
import { Repeats } from "../../src/import/repeats.ts";

/** Returns true if an imported document repeats a stored one of the same key. */
async function isRepeat(stored: object, imported: object, field: string): Promise<boolean> {
  const source = { path: field.split("."), decimalComma: false };
  const table = {
    name: "t",
    columns: new Map([["temp", "REAL"]]),
    sources: new Map([["temp", source]]),
    index: [],
    unique: ["_topic", "_received_at"],
  };
  const rows = [{ isJson: true, doc: JSON.stringify(stored) }];
  const store = { tables: [table], query: () => Promise.resolve({ rows }) };
  const row = { topic: "a", at: 1, doc: JSON.stringify(imported), fields: new Map([["temp", ""]]) };
  const repeats = new Repeats(store, table, new Documents(table, false, assert.fail));
  return (await repeats.without([row])).length === 0;
}

Deno.test("an invalid value keeps out only the same invalid value", async () => {
  const failed = { ok: 0, _invalid: { temp: 5, ok: 0 } };
  const badQuality = { metrics: { Temp: null }, _invalid: { metrics: { Temp: 5 } } };
  for (
    const [stored, imported, expected, field = "temp"] of [
      [failed, { temp: 5 }, false],
      [failed, { temp: 6 }, false],
      [failed, failed, true],
      [{ _invalid: { temp: "85" } }, { _invalid: { temp: 85 } }, true],
      [{ _invalid: { temp: 85 } }, { _invalid: { temp: -127 } }, false],
      [{ temp: 85 }, { _invalid: { temp: 85 } }, true],
      [badQuality, { metrics: { Temp: 5 } }, false, "metrics.Temp"],
      [{ metrics: { Temp: 4 } }, { metrics: { Temp: 5 } }, true, "metrics.Temp"],
    ]
  ) {
    const pair = JSON.stringify([stored, imported]);
    assert.equal(await isRepeat(stored, imported, field), expected, pair);
  }
});
