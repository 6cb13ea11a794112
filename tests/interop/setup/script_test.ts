import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { setupScript } from "../../../packaging/setup_script.ts";

Deno.test("shellcheck finds nothing in saguin-setup", () => {
  const { status, stdout, error } = spawnSync("shellcheck", ["-"], { input: setupScript(0) });
  assert.equal(status, 0, String(error ?? stdout));
});

Deno.test("no file of saguin-setup replaces a function of another", () => {
  const names = setupScript(0).match(/^\w+\(\)/gm)!;
  assert.deepEqual(names, [...new Set(names)]);
});
