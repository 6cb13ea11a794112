import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DatabaseSync } from "node:sqlite";
import { BrokerProcess, configurationText, executable } from "../../support/broker_process.ts";
import { buildKind } from "../../support/build_kind.ts";

/** Changes every `from` in a database's file, after the rows of its log were moved there. */
function garble(path: string, from: string, to: string): void {
  const database = new DatabaseSync(path);
  database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  database.close();
  const text = Buffer.from(Deno.readFileSync(path)).toString("latin1");
  assert.ok(text.includes(from), `${path} has no ${from}`);
  Deno.writeFileSync(path, Buffer.from(text.replaceAll(from, to), "latin1"));
}

Deno.test("the portable file runs its own program although the runtime's caches are damaged", {
  // A compiled file keeps no caches, which compiled_test.ts shows.
  ignore: buildKind() === "compiled",
}, async (t) => {
  const cache = Deno.makeTempDirSync();
  using cleanUp = new DisposableStack();
  cleanUp.defer(() => Deno.removeSync(cache, { recursive: true }));
  const command = ["env", `SAGUIN_CACHE=${cache}`, executable()];
  const analysis = `${cache}/compiled/dep_analysis_cache_v2`;
  const runs = async () => {
    const text = (place) => configurationText(place, {});
    await using broker = await BrokerProcess.start(text, undefined, () => command);
    assert.deepEqual(await broker.stop(), { code: 0, signal: null });
  };
  const version = () => {
    const { stdout } = new Deno.Command(command[0], { args: [...command.slice(1), "--version"] })
      .outputSync();
    return new TextDecoder().decode(stdout);
  };

  await t.step("a sound analysis fits its log, so the next start keeps it", async () => {
    await runs();
    assert.equal(Deno.statSync(analysis).size, 4096);
    Deno.linkSync(analysis, `${cache}/kept`);
    version();
    assert.equal(Deno.statSync(analysis).nlink, 2);
  });

  await t.step("a changed constant in the compiled code is not used", () => {
    garble(`${cache}/compiled/v8_code_cache_v2`, "portable", "pprtable");
    assert.match(version(), /, portable, /);
  });

  await t.step("a changed import in the analysis does not stop the start", async () => {
    garble(analysis, '"./chunk-', '"./chunj-');
    await runs();
  });
});
