/** Unpacks the real releases as a tag and the weekly run do, and reads which tests are left switched on. */
import assert from "node:assert/strict";
import { blackBoxStatements } from "./black_box.ts";
import { exampleStatements } from "./changed.ts";
import { hasHistory } from "./release.ts";
import { RELEASES, select } from "./selection.ts";
import { withFormerRigs, withoutLayout, withoutNames } from "./spelling.ts";
import { codesOf } from "./statements.ts";
import { TODAY, todaysPaths } from "./today.ts";

const spelled = (code: string) => withoutLayout(withFormerRigs(withoutNames(code)));

/** Returns the black-box tests that are switched on. */
function testsIn(folder: string, paths: readonly string[]) {
  return paths.flatMap((path) => {
    const file = `${folder}/${path}`;
    const codes = codesOf(Deno.readTextFileSync(file));
    const examples = exampleStatements(file);
    return [...blackBoxStatements(file)]
      .filter((index) => !codes[index].includes("Deno.test.ignore("))
      .map((index) => ({
        path,
        place: `${path}, statement ${index}`,
        code: spelled(codes[index]),
        isExample: examples.has(index),
      }));
  });
}

/** Returns the tests that run, for each release. */
function running(options) {
  const below = Deno.makeTempDirSync();
  try {
    return select(RELEASES, options, below).map(({ folder, paths }) => testsIn(folder, paths));
  } finally {
    Deno.removeSync(below, { recursive: true });
  }
}

const places = (tests) => tests.map(({ place }) => place);

function missing(tests, from): string[] {
  const codes = new Set(from.map(({ code }) => code));
  return places(tests.filter(({ code }) => !codes.has(code)));
}

Deno.test("every released test runs at a tag or weekly", { ignore: !hasHistory() }, async (t) => {
  const [all, tag, weekly] = [{}, { tag: true }, { distinct: true }].map(running);

  await t.step("a tag has each test of the last release, or today's copy", () => {
    const todays = testsIn(TODAY, todaysPaths());
    assert.deepEqual(missing(all.at(-1), [...tag.at(-1), ...todays]), []);
    assert.ok(tag.at(-1).length < all.at(-1).length);
  });

  for (const [i, release] of RELEASES.entries()) {
    await t.step(`a tag has the examples of ${release.commit}`, () => {
      const examples = (tests) => tests.filter(({ isExample }) => isExample);
      const selected = release === RELEASES.at(-1) ? examples(tag[i]) : tag[i];
      assert.deepEqual(places(selected), places(examples(all[i])));
      const starting = i === 0 ? "starting_configurations" : "examples/home_hub";
      assert.ok(selected.some(({ path }) => path === `tests/interop/${starting}_test.ts`));
    });

    await t.step(`the weekly run has each test of ${release.commit}, or a later copy`, () => {
      assert.deepEqual(missing(all[i], weekly.slice(i).flat()), []);
    });
  }
});
