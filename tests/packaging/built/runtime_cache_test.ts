import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readdirSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { fileURLToPath } from "node:url";
import { output } from "../../../packaging/command.ts";
import { runFlags } from "../../../packaging/compile.ts";
import { compileLauncher } from "../../../packaging/launchers.ts";
import { runtimeOf } from "../../../packaging/runtimes.ts";
import { singleFile } from "../../../packaging/single_file.ts";
import { hostTarget } from "../../../packaging/targets.ts";
import { BrokerProcess, configurationText, executable } from "../../support/broker_process.ts";
import { buildKind } from "../../support/build_kind.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** Changes every `from` in a database's file, after the rows of its log were moved there. */
function garble(path: string, from: string, to: string): void {
  const database = new DatabaseSync(path);
  database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  database.close();
  const text = Buffer.from(Deno.readFileSync(path)).toString("latin1");
  assert.ok(text.includes(from), `${path} has no ${from}`);
  Deno.writeFileSync(path, Buffer.from(text.replaceAll(from, to), "latin1"));
}

/** Builds another version in `work`, whose every start also reaches a copy of the whole program. */
async function twiceAsLarge(program: string, work: string): Promise<string> {
  const directory = `${work}/program`;
  Deno.mkdirSync(directory);
  for (const name of readdirSync(program)) {
    const code = Deno.readTextFileSync(`${program}/${name}`);
    const link = name === "main.js" ? 'export const twin = () => import("./twin-main.js");' : "";
    Deno.writeTextFileSync(`${directory}/${name}`, code + link);
    Deno.writeTextFileSync(`${directory}/twin-${name}`, code.replaceAll('"./', '"./twin-'));
  }
  const bytes = singleFile(
    await compileLauncher(ROOT, work, hostTarget()),
    await runtimeOf(hostTarget(), `${ROOT}/.packaging/runtimes`),
    { directory, files: readdirSync(directory).sort() },
    runFlags(ROOT),
  );
  Deno.writeFileSync(`${work}/saguin`, bytes, { mode: 0o755 });
  return `${work}/saguin`;
}

Deno.test("the portable file keeps the runtime's caches while they are sound", {
  // A compiled file keeps no caches, which compiled_test.ts shows.
  ignore: buildKind() === "compiled",
}, async (t) => {
  const work = Deno.makeTempDirSync();
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => Deno.removeSync(work, { recursive: true }));
  // Each row of the analysis has its module's path, so a long one needs more pages.
  const cache = `${work}/${"c".repeat(100)} ä`;
  const runs = async (file = executable()) => {
    const text = (place) => configurationText(place, { channels: "events: {type: append}" });
    const command = ["env", `SAGUIN_CACHE=${cache}`, file];
    await using broker = await BrokerProcess.start(text, undefined, () => command);
    assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  };
  const version = (file = executable()) =>
    output(file, ["--version"], { env: { SAGUIN_CACHE: cache } });
  /** This changes if an analysis is made anew, or if one module is added to it. */
  const analyses = () =>
    readdirSync(`${cache}/compiled`).map((name) => {
      const path = `${cache}/compiled/${name}/dep_analysis_cache_v2`;
      return [Deno.statSync(path).mtime, Deno.statSync(`${path}-wal`).size];
    });
  await version();
  const [program] = readdirSync(`${cache}/compiled`);

  await t.step("neither the first broker nor the second analyses a module", async () => {
    const filled = analyses();
    await runs();
    await runs();
    assert.deepEqual(analyses(), filled);
  });

  await t.step("the manual's 120 MB leave room for the C library and a fill", async () => {
    const [C_LIBRARY, FILL] = [3.5e6, 8 * 2 ** 20];
    const used = parseInt(await output("du", ["-sB1", "--exclude=compiled", cache]));
    assert.ok(used + C_LIBRARY + FILL < 120e6, `${used} bytes are unpacked`);
  });

  await t.step("a version of twice the size runs in turn, and both keep theirs", async () => {
    const other = await twiceAsLarge(`${cache}/${program}`, work);
    await version(other);
    const filled = analyses();
    assert.equal(filled.length, 2);
    for (const file of [other, executable(), other]) await runs(file);
    assert.deepEqual(analyses(), filled);
  });

  await t.step("a changed constant in the compiled code is not used", async () => {
    garble(`${cache}/compiled/${program}/v8_code_cache_v2`, "portable", "pprtable");
    assert.match(await version(), /, portable, /);
  });

  await t.step("a changed import in the analysis does not stop the start", async () => {
    garble(`${cache}/compiled/${program}/dep_analysis_cache_v2`, '"./chunk-', '"./chunj-');
    await runs();
  });
});
