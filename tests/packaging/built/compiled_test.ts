/**
 * The compiled kind as a release builds it. Only the base binary is replaced, by the pinned `deno`, so the
 * output cannot serve. It has the same embedded files and links the same libraries as a real one.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { fileURLToPath } from "node:url";
import { folderBuilder } from "../../../packaging/build.ts";
import { packageOf } from "../../../packaging/deb.ts";
import { revisionOf } from "../../../packaging/revision.ts";
import { hostTarget } from "../../../packaging/targets.ts";
import { temporaryPlace } from "../../support/broker_process.ts";
import { expectLintianPasses } from "./support/debian.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url)).replace(/\/$/, "");

Deno.test("a compiled executable", async (t) => {
  const { directory } = temporaryPlace();
  try {
    const [target, revision] = [hostTarget()!, await revisionOf(ROOT)];
    const built = `${directory}/built`;
    const build = await folderBuilder(directory, revision);
    const program = await build(built, { target, kind: "compiled", denortBin: Deno.execPath() });
    const executable = Buffer.from(Deno.readFileSync(`${built}/saguin`).buffer);

    await t.step("embeds the worker entry and every chunk that is loaded later", () => {
      const texts = program.files.map((file) =>
        Deno.readTextFileSync(`${program.directory}/${file}`)
      );
      const lazy = texts.flatMap((text) => [...text.matchAll(/\bimport\("\.\/([^"]+)"\)/g)]);
      assert.ok(lazy.length > 0);
      for (const file of ["worker.js", ...lazy.map(([, file]) => file)]) {
        assert.ok(program.files.includes(file), `${file} is not bundled`);
      }
      program.files.forEach((file, i) => {
        assert.ok(executable.lastIndexOf(texts[i]) >= 0, `${file} is not embedded`);
      });
    });

    await t.step("loads no bytecode from the shared temporary folder", () => {
      assert.ok(executable.includes('"code_cache_key":null'));
    });

    await t.step("makes a package that passes lintian", async () => {
      await expectLintianPasses(await packageOf(target, built, directory, revision));
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
