/** The executable closes every file and socket that the source closes. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bundle, removeTree } from "../../packaging/program.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Counts variables and not statements, because the minifier joins neighbouring statements. */
function disposedVariables(folder: string): number {
  let count = 0;
  const visitor = {
    VariableDeclaration({ kind, declarations }) {
      if (kind.endsWith("using")) count += declarations.length;
    },
  };
  const plugin = { name: "disposal", rules: { count: { create: () => visitor } } };
  for (const name of readdirSync(folder, { recursive: true })) {
    if (!/\.[jt]s$/.test(name)) continue;
    const code = Deno.readTextFileSync(`${folder}/${name}`);
    if (code.includes("using ")) Deno.lint.runPlugin(plugin, name, code);
  }
  return count;
}

Deno.test("the minified program keeps every `using` of the source", async () => {
  const work = Deno.makeTempDirSync();
  try {
    const { directory } = await bundle(ROOT, work, "compiled", "dev", "");
    const inSource = disposedVariables(`${ROOT}src`);
    assert.ok(inSource > 0);
    assert.equal(disposedVariables(directory), inSource);
  } finally {
    removeTree(work);
  }
});
