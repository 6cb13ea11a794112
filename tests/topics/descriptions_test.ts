/** Which entry of `values` describes a value, and how it converts numbers. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  Descriptions,
  labelOf,
  rawNumber,
  scaleIn,
  sharedBy,
  shownNumber,
} from "../../src/topics/descriptions.ts";
import { matches } from "../../src/topics/filter.ts";

const entry = (topic, name, more = {}) => ({ topic, name, path: ["t"], ...more });

Deno.test("the most specific filter wins, then by, and then the earlier entry", () => {
  const all = new Descriptions([
    entry("#", "any"),
    entry("+/a", "any a", { by: "7" }),
    entry("cold/+", "configured"),
    entry("cold/+", "saved"),
    entry("cold/+", "seven", { by: "7" }),
    entry("cold/b", "b"),
    entry("cold/a", "other field", { path: ["hum"] }),
  ]);
  const names = (topic, by) => all.of(topic, "t", by).map(({ name }) => name);
  assert.deepEqual(names("cold/a", ["8"]), ["configured", "saved", "any"]);
  assert.deepEqual(names("cold/a", ["7"]), ["seven", "configured", "saved", "any a", "any"]);
  assert.equal(names("cold/b", ["7"])[0], "b");
  assert.deepEqual(names("$SYS/a", ["7"]), []);
});

Deno.test("an entry covers a Sparkplug device's births and data alike, and a column's name finds it", () => {
  const path = ["metrics", "Oven/Temp"];
  const all = new Descriptions([
    entry("spBv1.0/plant/DDATA/+/+", "any", { path }),
    entry("spBv1.0/plant/DBIRTH/gate/oven", "oven", { path }),
  ]);
  const name = (topic) => all.of(`spBv1.0/plant/${topic}`, "metrics_Oven/Temp")[0]?.name;
  assert.deepEqual(
    ["DDATA/gate/oven", "DBIRTH/gate/oven", "DBIRTH/gate/mill", "NDATA/gate"].map(name),
    ["oven", "oven", "any", undefined],
  );
});

Deno.test("what a filter's values share is true of each of them", async () => {
  const filter = fc.constantFrom("#", "a/#", "+/+", "a/+", "+/x", "a/x", "a/y", "b/x");
  const by = fc.constantFrom(undefined, "1", "2");
  const entries = fc.array(
    fc.record({
      topic: filter,
      by,
      scale: fc.constantFrom(undefined, 2, 3),
      path: fc.constant(["t"]),
    }),
    { maxLength: 5 },
  );
  const property = fc.property(entries, filter, by, (entries, asked, device) => {
    const all = new Descriptions(entries.map((each) => ({ ...each, unit: `u${each.scale}` })));
    const { scale, unit } = sharedBy(all.within(asked, "t", device && [device]));
    const topics = ["a", "a/x", "a/y", "a/z", "b/x", "c/x", "c/z"].filter((it) =>
      matches(asked, it)
    );
    const own = topics.flatMap((topic) =>
      (device ? [device] : ["1", "2", "3"]).map((name) => all.of(topic, "t", [name])[0])
    );
    if (unit !== undefined) { for (const each of own) assert.equal(each?.scale, scale); }
    else assert.equal(scale, undefined);
    if (own.length === 1) assert.equal(scale, own[0]?.scale);
  });
  await fc.assert(property, { seed: 1, numRuns: 2_000 });
});

Deno.test("a limit that is typed as a reading is shown gives that reading again", async () => {
  const description = fc.record({
    scale: fc.constantFrom("0.1", "0.01", "0.001", "1/8", "1.8", "1000").map(scaleIn),
    offset: fc.constantFrom(0, 32, -273.15),
  });
  const property = fc.property(description, fc.integer({ min: -1e6, max: 1e6 }), (about, raw) => {
    assert.equal(rawNumber(about, shownNumber(about, raw)), raw);
  });
  await fc.assert(property, { seed: 1, numRuns: 5_000 });
  const energy = { scale: scaleIn("1/60000") };
  assert.deepEqual([rawNumber(energy, 2), shownNumber(energy, 120_000)], [120_000, 2]);
  assert.equal(shownNumber({ offset: -273.15 }, 273.151), 0.001);
});

Deno.test("a difference takes no offset, and a sum one for each reading", () => {
  const about = { scale: 2, offset: 100 };
  assert.deepEqual([0, 1, 3].map((readings) => shownNumber(about, 5, readings)), [10, 110, 310]);
});

Deno.test("a label is found however the column keeps its state", () => {
  const about = { labels: [["true", "closed"], ["0", "open"], ["ON", "running"], ["1.0", "one"]] };
  assert.deepEqual(
    [true, 1, "false", 0, "ON", "on", "1.0", 2, undefined].map((raw) => labelOf(about, raw)),
    ["closed", "closed", "open", "open", "running", undefined, "one", undefined, undefined],
  );
});
