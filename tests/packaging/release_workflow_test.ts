/** The workflow of a tag and the targets of a release, as far as they can be tried without GitHub. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { output } from "../../packaging/command.ts";
import { TARGETS } from "../../packaging/targets.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const { jobs } = parse(Deno.readTextFileSync(`${ROOT}.github/workflows/release.yml`));

/**
 * Returns the jobs that run if those of `ends` end that way and all others succeed. The conditions of
 * this workflow are also JavaScript. Without one, a job runs if all that it needs have succeeded.
 */
function jobsRun(ends: Record<string, string>, isCancelled = false): string[] {
  const results: Record<string, { result: string }> = {};
  for (const [name, job] of Object.entries(jobs)) {
    const needs = Object.fromEntries([job.needs ?? []].flat().map((it) => [it, results[it]]));
    const condition = job.if?.replace(/^\$\{\{(.*)\}\}$/, "$1") ?? "true";
    // GitHub adds `success()` to a condition that does not ask for the state of the run.
    const mayRun = /(always|cancelled|failure)\(\)/.test(condition) ||
      Object.values(needs).every(({ result }) => result === "success");
    const runs = mayRun &&
      new Function("needs", "cancelled", `return ${condition}`)(needs, () => isCancelled);
    results[name] = { result: runs ? ends[name] ?? "success" : "skipped" };
  }
  return Object.keys(results).filter((name) => results[name].result !== "skipped");
}

/** Returns what a `make` command would run. */
function plan(command: string): Promise<string> {
  return output("sh", ["-c", `${command} --dry-run --no-print-directory`], {
    cwd: ROOT,
    env: { MAKEFLAGS: "", GITHUB_REF_NAME: "v1.2.3" },
  });
}

const BUILDING = ["attachable", "check", "compiled", "portable"];

Deno.test("a tag builds both kinds, and attaches files if either passes", () => {
  assert.deepEqual(jobsRun({}), [...BUILDING, "attach"]);
  // A job that runs out of time is cancelled, although the run is not.
  for (const end of ["failure", "cancelled"]) {
    assert.deepEqual(jobsRun({ compiled: end }), [...BUILDING, "attach"]);
    assert.deepEqual(jobsRun({ portable: end }), [...BUILDING, "attach"]);
    assert.deepEqual(jobsRun({ compiled: end, portable: end }), BUILDING);
  }
});

Deno.test("a tag that is refused or cancelled attaches nothing", () => {
  assert.deepEqual(jobsRun({ check: "failure" }), ["attachable", "check"]);
  assert.deepEqual(jobsRun({ attachable: "failure" }), ["attachable"]);
  assert.deepEqual(jobsRun({ compiled: "cancelled" }, true), BUILDING);
  assert.deepEqual(jobsRun({}, true), BUILDING);
});

Deno.test("no workflow of a tag hides a job that failed", () => {
  for (const name of ["release", "debian"]) {
    const text = Deno.readTextFileSync(`${ROOT}.github/workflows/${name}.yml`);
    assert.doesNotMatch(text, /continue-on-error|\|\| *(true|:)/);
  }
});

for (const kind of ["compiled", "portable"]) {
  Deno.test(`the job for ${kind} files builds every target, tests them and keeps their notes`, async () => {
    const targets = TARGETS.map(({ name }) => name).join(",");
    const steps = [
      `"v1.2.3" .packaging/notes.md`,
      `packaging/build.ts --targets '${targets}' --kind '${kind}'`,
      "SAGUIN_CAMPAIGN=2",
      "sha256sum --check",
      "cp .packaging/notes.md dist/",
    ];
    const planned = await plan(jobs[kind].with.command);
    const inOrder = steps.filter((step) => planned.includes(step))
      .sort((a, b) => planned.indexOf(a) - planned.indexOf(b));
    assert.deepEqual(inOrder, steps);
    assert.doesNotMatch(planned, /stand-in/);
    const todays = planned.match(/SAGUIN_BIN=.*side_by_side\.ts.*/g)!.join(" ").split(" ");
    const files = readdirSync(`${ROOT}tests`, { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith("_test.ts") && !/^packaging\/(built|machine)\//.test(name));
    assert.ok(files.includes("upgrade/upgrade_test.ts"));
    assert.deepEqual(files.filter((name) => !todays.includes(`tests/${name}`)), []);
  });
}

Deno.test("the stand-in gets the test files that a compiled release gives its executable", async () => {
  // A dry run builds nothing, so it is told to plan as if the executable were there.
  const filesRunWith = async (target: string, executable: RegExp) =>
    (await plan(`make ${target} IF_BUILT='$(EXECUTABLE)'`)).replaceAll("\\\n", "").split("\n")
      .filter((line) => executable.test(line) && line.includes("side_by_side.ts"))
      .filter((line) => !line.includes("SAGUIN_CAMPAIGN"))
      .flatMap((line) => line.match(/\S+_test\.ts/g));
  const released = await filesRunWith("release", /SAGUIN_BIN="[^"]+\/dist\//);
  const tried = await filesRunWith("test-release", /SAGUIN_BIN="[^"]+\/stand-in\//);
  assert.ok(released.length > 0);
  assert.deepEqual(released.filter((file) => !tried.includes(file)), []);
});
