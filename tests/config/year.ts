/** What the tests of `defaults: 2027` share. */
import assert from "node:assert/strict";
import { changedKeys } from "../../src/config/changes.ts";
import { SCHEMA } from "../../src/config/table/schema.ts";
import { load } from "./support.ts";

export const LINE = "defaults: 2027\n";

/** The keys whose default the line changes. */
export const KEYS_OF_2027 = SCHEMA.filter(({ default2027 }) => default2027 !== undefined);

export function loaded(text: string, variables: Record<string, string> = {}) {
  const loading = load(text, {}, { overrides: { variables } });
  if ("findings" in loading) assert.fail(`${loading.findings}\n${text}`);
  return loading;
}

/** Asserts that a valid file is as valid with the line, which changes only its own unwritten keys. */
export function assertLineFits(text: string): void {
  const [before, after] = [loaded(text), loaded(`${text}\n${LINE}`)];
  assert.equal(after.harmless, before.harmless, text);
  assert.equal(after.settings.complete, before.settings.complete, text);
  const own = KEYS_OF_2027.flatMap(({ path }) => after.settings.at(path) ?? [])
    .filter(({ key }) => !before.settings.at(key.path)?.written).map(({ path }) => path);
  const others = changedKeys(before.settings, after.settings).filter((path) => !own.includes(path));
  assert.deepEqual(others, ["defaults"], text);
}
