import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type IncreaseFigure, INCREASES } from "../../src/ingest/queries/counters/kinds.ts";
import { Rises } from "../../src/ingest/queries/rises.ts";
import { SIMULATED_METER } from "./meters.ts";
import { IngestPlant, readings } from "./plant.ts";

function usesOf(values: readonly (number | null)[], figure: IncreaseFigure = "increase"): number[] {
  const uses = values.map(() => 0);
  const rises = new Rises([figure], { count: (_, at, use) => uses[at + 1] += use, guess() {} });
  for (const [at, value] of values.entries()) if (value !== null) rises.add(at, value);
  rises.end();
  return uses;
}

Deno.test("rises are the true use of meters with restarts, dropouts and spikes", async () => {
  const isTrue = fc.property(
    SIMULATED_METER,
    (reports) =>
      assert.deepEqual(usesOf(reports.map(({ value }) => value)), reports.map(({ use }) => use)),
  );
  await fc.assert(isTrue, { seed: Number(Deno.env.get("SAGUIN_SEED") ?? 57), numRuns: 500 });
});

Deno.test("a fall that may be a restart counts as one", () => {
  assert.deepEqual(usesOf([0, 3, 3, 0, 0, 3, 3]), [0, 3, 0, 0, 0, 3, 0], "a rain gauge");
  assert.deepEqual(usesOf([19, 20, 0, 0, 22, 60, 99]), [0, 1, 0, 0, 22, 38, 39], "a sunny day");
  assert.deepEqual(usesOf([1, 400, 1, 300, 1]), [0, 399, 1, 299, 1], "two readings a day");
  assert.deepEqual(usesOf([168, 173, 178, 173, 178]), [0, 5, 5, 0, 5], "a power cut");
  assert.deepEqual(usesOf([39, 40, 0, 0, 5, 41, 41]), [0, 1, 0, 0, 5, 36, 0], "a fast charge");
  assert.deepEqual(usesOf([0, 90, 92, 0, 0, 95, 97]), [0, 90, 2, 0, 0, 95, 2], "a daily watering");
});

Deno.test("zeros at the start are a dropout only if the next zeros are one", () => {
  assert.deepEqual(usesOf([0, 0, 816, 820, 0, 0, 821]), [0, 0, 0, 4, 0, 0, 1]);
  assert.deepEqual(usesOf([0, 0, 816, 820, 0, 0, 3]), [0, 0, 816, 4, 0, 0, 3]);
  assert.deepEqual(usesOf([0, 0, 816, 820]), [0, 0, 816, 4]);
});

Deno.test("a whole total that is counted after zeros at the start has a note", () => {
  const guessesOf = (values: number[]) => {
    const guesses: string[] = [];
    const rises = new Rises(["increase"], { count() {}, guess: (what) => guesses.push(what) });
    values.forEach((value, at) => rises.add(at, value));
    rises.end();
    return guesses;
  };
  assert.deepEqual(guessesOf([0, 0, 5000, 5001, 5002]), ["restart"]);
  assert.deepEqual(guessesOf([0, 5000, 5001, 5002]), ["restart"]);
  assert.deepEqual(guessesOf([0, 0, 3, 5, 7]), []);
});

Deno.test("a dropout that only a rollup's minimum shows has a note, and a restart has none", () => {
  for (const [last, expected] of [[102, ["dropout"]], [2, []]] as const) {
    const guesses: string[] = [];
    const rises = new Rises(["increase"], { count() {}, guess: (what) => guesses.push(what) });
    [98, 99, 100].forEach((value, at) => rises.add(at, value));
    rises.add(3, 0, true);
    [last, last + 1].forEach((value, at) => rises.add(4 + at, value));
    rises.end();
    assert.deepEqual(guesses, expected);
  }
});

Deno.test("a stray value within a dropout is no new meter", () => {
  const sum = (values: number[]) => usesOf(values, "increase_total").reduce((a, b) => a + b);
  assert.equal(sum([5000, 0, 0.1, 0, 5002]), 2);
  assert.equal(sum([4999, 5000, 0, 0, 0.1, 0, 0, 5002, 5003]), 4);
});

Deno.test("a total that begins with zeros is new only if it begins with a step", () => {
  assert.deepEqual(usesOf([0, 0, 816, 820], "increase_total"), [0, 0, 0, 4]);
  assert.deepEqual(usesOf([0, 0, 3, 7], "increase_total"), [0, 0, 3, 4]);
});

Deno.test("a negative value is an error code, unless the counter rises below zero", () => {
  for (const figure of INCREASES) {
    assert.deepEqual(usesOf([5, 6, -1, -1, 7], figure), [0, 1, 0, 0, 1], figure);
    assert.deepEqual(usesOf([-3, -2, -1, 0, 2], figure), [0, 1, 1, 1, 2], figure);
  }
});

Deno.test("the manual's readings give the manual's increases", () => {
  const manual = Deno.readTextFileSync(new URL("../../rfcs/manual/meters.md", import.meta.url));
  const rows = [...manual.matchAll(/^\| (100, [\d, ]+) \| (\d+) \| (\d+) \| (\d+) \|/gm)];
  assert.equal(rows.length, 6);
  for (const [row, values, ...expected] of rows) {
    const sums = INCREASES.map((figure) =>
      usesOf(values.split(",").map(Number), figure).reduce((a, b) => a + b)
    );
    assert.deepEqual(sums, expected.map(Number), row);
  }
});

Deno.test("increase from rows is the true use of simulated meters", async () => {
  await using plant = await IngestPlant.start({ ingest: readings() });
  const timeOf = (hour: number) => Date.UTC(2025, 0, 1, hour);
  const seed = Number(Deno.env.get("SAGUIN_SEED") ?? 58);
  const runs = await fc.sample(fc.tuple(SIMULATED_METER, fc.nat(50), fc.nat(99)), {
    seed,
    numRuns: 8,
  });
  for (const [device, [reports, first, hours]] of runs.entries()) {
    await plant.publish(
      reports.map(({ value }, i) => [`plant/a/${device}`, { ts: timeOf(i), value }]),
    );
    const range = `from=${timeOf(first)}&to=${timeOf(first + hours + 1)}`;
    const { rows } = await plant.ask(
      `series?device=${device}&values=value&figures=increase&every=1h&${range}`,
    );
    const truth = reports.slice(first + 1, first + hours + 2).map(({ use }) => use);
    assert.deepEqual(
      rows.map((row) => row.value_increase).filter(Boolean),
      truth.filter(Boolean),
      `seed ${seed}`,
    );
  }
});
