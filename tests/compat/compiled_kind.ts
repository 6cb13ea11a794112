/**
 * The released tests that were written for the portable kind of executable. They run unchanged against
 * every executable but a compiled one and its stand-in.
 */
import { buildKind, isStandIn, passingLimits } from "../support/build_kind.ts";
import type { Exception } from "./exception.ts";
import type { Release } from "./release.ts";

/** The releases that have such tests, oldest first. */
const COMMITS = ["9b16071", "6d4f713", "f744dc1f", "3d60cf96", "169433f4", "0ae012c6", "391b364c"];

/** The test asks the same as before, of a compiled file that is started as its image starts it. */
function withLimits(file: string): Exception {
  return {
    file,
    reason: "a test of another kind of executable",
    detail: "A compiled file has no launcher, so the image's script passes it the limits.",
    replace: [["executable()]", `...${JSON.stringify(passingLimits())}, executable()]`]],
  };
}

const WITH_DEBUGGER: Exception = {
  file: "wire/nothing_else_listens_test.ts",
  reason: "a test of another kind of executable",
  detail: "The stand-in has the debugger of `deno run`, so it closes it as a portable file does.",
  replace: [['debugger port"), !compiled)', 'debugger port"), true)']],
};

const IS_SLOWING = 'async () => (await site.json("memory")).state === "slowing",';

const SETTLED_STATE: Exception = {
  file: "wire/memory/limit_test.ts",
  reason: "a test of another kind of executable",
  detail: "With this kind a cleanup often ends the state, so the test waits until it has lasted.",
  replace: [[
    IS_SLOWING,
    `((since) => async () => {
      const now = performance.now();
      if ((await site.json("memory")).state !== "slowing") since = performance.now();
      return now - since > 2_000;
    })(performance.now()), 180_000, 50,`,
  ]],
};

/** Adds the exceptions that the kind of the executable under test needs. */
export function forBuildKind(release: Release): Release {
  const index = COMMITS.indexOf(release.commit);
  if (index < 0 || buildKind() !== "compiled") return release;
  const isFrom = (first: string) => index >= COMMITS.indexOf(first);
  const exceptions = [...release.exceptions];
  if (isStandIn()) exceptions.push(WITH_DEBUGGER);
  if (isFrom("f744dc1f")) exceptions.push(SETTLED_STATE);
  if (isFrom("169433f4")) exceptions.push(withLimits("interop/odd_machines_test.ts"));
  if (isFrom("391b364c")) exceptions.push(withLimits("cli/descriptors_test.ts"));
  return { ...release, exceptions };
}
