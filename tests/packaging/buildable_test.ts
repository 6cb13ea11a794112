import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { hostTarget } from "../../packaging/targets.ts";
import { ROOT } from "../manual/pages.ts";

Deno.test("a plain make build leaves out a target without tools, and a named one or a package does not", () => {
  // These are all the programs of a machine that has neither a cross compiler nor apt.
  const PATH = Deno.makeTempDirSync();
  const links = 'for name in make find grep sed uname id; do ln -s "$(command -v $name)" .; done';
  const plan = (...args: string[]) => {
    const { stdout, stderr } = spawnSync(`${PATH}/make`, ["--dry-run", ...args], {
      cwd: ROOT,
      // The runtime passes on the other variables, and `make release` sets TARGETS in this one.
      env: { PATH, MAKEFLAGS: "" },
      encoding: "utf8",
    });
    return { targets: /build\.ts --targets '(.*?)'/.exec(stdout)![1].split(","), stderr };
  };
  try {
    execFileSync("sh", ["-c", links], { cwd: PATH });
    const host = hostTarget()!.name;
    const other = host === "linux-arm64" ? "linux-x86_64" : "linux-arm64";
    const { targets, stderr } = plan("build");
    assert.deepEqual([host, "macos-arm64", other].map((each) => targets.includes(each)), [
      true,
      true,
      false,
    ]);
    assert.match(stderr, new RegExp(`apt-get install .*\n${other} is left out`));
    assert.deepEqual(plan("build", `TARGETS=${other}`).targets, [other]);
    assert.ok(plan("deb").targets.includes(other));
  } finally {
    Deno.removeSync(PATH, { recursive: true });
  }
});
