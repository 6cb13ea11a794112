import assert from "node:assert/strict";
import manifest from "../../package.json" with { type: "json" };
import { VERSION } from "../../src/version.ts";

Deno.test("package.json names this version, this runtime and one version of each dependency", () => {
  assert.equal(manifest.version, VERSION);
  for (const runtime of Object.values(manifest.optionalDependencies)) {
    assert.equal(runtime, Deno.version.deno);
  }
  // An install from git knows nothing of deno.lock.
  for (const version of Object.values(manifest.dependencies)) {
    assert.match(version, /^\d+\.\d+\.\d+$/);
  }
});
