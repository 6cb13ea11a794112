/** Every rule, route and key that the manual gives in braces, in a sentence or a table, is valid. */
import assert from "node:assert/strict";
import { command } from "../support/same_thread.ts";
import { checkConfiguration } from "./configuration.ts";
import { AROUND_RULES, configurationWith, inlineBraces } from "./inline.ts";
import { pages, ROOT } from "./pages.ts";

/** Returns the number of examples that were checked, and what is wrong with any. */
async function check(page: string, source: string) {
  const faults: string[] = [];
  let checked = 0;
  for (const inline of inlineBraces(source)) {
    try {
      const text = configurationWith(inline);
      if (text === undefined) continue;
      await checkConfiguration(text, AROUND_RULES, (args) => command(...args));
      checked++;
    } catch (error) {
      faults.push(`${page}:${inline.line} ${inline.text}: ${(error as Error).message}`);
    }
  }
  return { checked, faults };
}

Deno.test("the rules, routes and keys in the manual's sentences pass --check-config", async () => {
  const all = [];
  for (const page of pages()) all.push(await check(page, Deno.readTextFileSync(ROOT + page)));
  assert.deepEqual(all.flatMap(({ faults }) => faults), []);
  assert.ok(all.reduce((sum, { checked }) => sum + checked, 0) > 30);
});

Deno.test("braces in a sentence that are wrong, or of no known kind, are found", async () => {
  const cases = [
    ["Add `{direction: in,\nfilter: a/+}` to it.", /topic/],
    ['Add `{"direction": "out", "filter": "a"}`.', /topic/],
    ["| A route | `{filter: a, table: t, colums: {}}` |", /colums/],
    ["Write `{topic: a, allow: [reed]}`.", /reed/],
    ["Write `limits: {publish_rat: 1}`.", /publish_rat/],
    ["Write `{filter: a, topic: b}`.", /no whole rule/],
    ["Write `unheard: {of: 1}`.", /no whole rule/],
    ["Write `{direction: in, filter: a`.", /end with a \}/],
  ] as const;
  for (const [sentence, why] of cases) {
    assert.match(`${(await check("new.md", sentence)).faults}`, why);
  }
  const harmless = '`{"v": 1}`, `a/{b,c}`, `${clientid}`\n```text\n`{a: b}`\n```\n';
  assert.deepEqual(await check("new.md", harmless), { checked: 0, faults: [] });
});
