/** The example configurations of all releases, without and with `defaults: 2027`. */
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { parse, parseAllDocuments, stringify } from "yaml";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { hasHistory, releasedFiles, releasedSource } from "../compat/release.ts";
import { RELEASES } from "../compat/selection.ts";
import { overQuickstart } from "../manual/configuration.ts";
import { examples, writtenYaml } from "../manual/pages.ts";
import { FILE } from "./support.ts";
import { assertLineFits, KEYS_OF_2027, loaded } from "./year.ts";

/** 0.7.0, whose loader says what "as before" is. */
const LAST_WITHOUT_LINE = "b0ecd1d1";

const WITH_EXAMPLES =
  /^(fixtures\/[\w-]+\.yaml|.*\/kubernetes\.yaml|packaging\/.*saguin\.yaml|src\/cli\/init_template\.ts|README\.md|rfcs\/manual\/.*\.md)$/;

/** What some blocks take from the earlier steps of their page. */
const ASSUMED = `broker: {operations: {password_file: /operators}}
ingest: {routes: [{filter: z/+, table: zigbee, levels: {device: 2}, columns: {temperature: REAL}}]}`;

/** Returns the whole files of a release, and the blocks of its manual. */
async function examplesOf(commit: string) {
  const [files, blocks]: string[][] = [[], []];
  for (const [path, text] of releasedFiles(commit, WITH_EXAMPLES)) {
    if (path.endsWith(".md")) {
      blocks.push(
        ...examples(path, text).flatMap((it) => it.language === "yaml" ? it.text : writtenYaml(it)),
      );
    } else if (path.endsWith(".ts")) {
      files.push((await import(`data:text/javascript,${encodeURIComponent(text)}`)).TEMPLATE);
    } else if (path.endsWith("kubernetes.yaml")) {
      // It takes its login from variables, so it does not stand alone.
      blocks.push(parseAllDocuments(text)[0].toJS().data["saguin.yaml"]);
    } else files.push(text);
  }
  return {
    files,
    blocks: blocks.filter((text) => /^(broker|channels|bridges|ingest|alerts):/m.test(text)),
  };
}

/** Today's configuration may have further fields, for keys that are new. */
function assertKept(before, now, path: string): void {
  if (typeof before === "function") return;
  if (typeof before !== "object" || before === null) return assert.equal(now, before, path);
  if (Symbol.iterator in before) {
    [before, now] = [[...before], [...now]];
    assert.equal(now.length, before.length, path);
  }
  // A setting refers to its row of the table, whose wording may change.
  for (const name of Object.keys(before).filter((name) => name !== "doc")) {
    assertKept(before[name], now?.[name], `${path}.${name}`);
  }
}

Deno.test({
  name: "every example of every release resolves as before without the line, and is valid with it",
  ignore: !hasHistory(),
  async fn() {
    const released = await import(
      pathToFileURL(`${releasedSource(LAST_WITHOUT_LINE)}/src/config/load.ts`).href
    );
    const loadAsBefore = (text: string) =>
      released.loadConfiguration(FILE, {
        ...DEFAULT_LOAD_OPTIONS,
        readFile(path: string) {
          if (path !== FILE) throw new Deno.errors.NotFound(path);
          return new TextEncoder().encode(text);
        },
      });
    const last = RELEASES.findIndex(({ commit }) => commit === LAST_WITHOUT_LINE);
    const all = await Promise.all(
      RELEASES.slice(0, last + 1).map(({ commit }) => examplesOf(commit)),
    );
    const texts = new Set(all.flatMap(({ files }) => files));
    for (const block of new Set(all.flatMap(({ blocks }) => blocks))) {
      const standsAlone = "configuration" in loadAsBefore(block);
      texts.add(
        standsAlone
          ? block
          : stringify({ ...parse(overQuickstart(ASSUMED, block)), defaults: undefined }),
      );
    }
    assert.ok(texts.size > 150, `only ${texts.size} examples were found`);
    for (const text of texts) {
      const before = loadAsBefore(text);
      assert.equal(before.findings, undefined, text);
      const now = loaded(text);
      assertKept(before.configuration, now.configuration, `${text}\nconfiguration`);
      for (const { path } of KEYS_OF_2027) {
        assert.deepEqual(
          now.settings.at(path)?.value ?? false,
          before.settings.at(path)?.value ?? false,
          path,
        );
      }
      assertLineFits(text);
    }
  },
});
