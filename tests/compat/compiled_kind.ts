/**
 * The released tests that were written for one kind of executable. They run unchanged against every
 * executable but a compiled one and its stand-in.
 */
import { isStandIn, passingLimits } from "../support/build_kind.ts";
import type { Exception } from "./exception.ts";
import type { Release } from "./release.ts";

const BEFORE_169433F4 = ["9b16071", "6d4f713", "f744dc1f", "3d60cf96"];
const FROM_169433F4 = ["169433f4", "0ae012c6", "391b364c"];

/** The test asks the same as before, of a compiled file that is started as its image starts it. */
function withLimits(file: string): Exception[] {
  const words = passingLimits();
  return words.length === 0 ? [] : [{
    file,
    reason: "a test of another kind of executable",
    detail: "A compiled file has no launcher, so the image's script passes it the limits.",
    replace: [["executable()]", `...${JSON.stringify(words)}, executable()]`]],
  }];
}

const WITH_DEBUGGER: Exception = {
  file: "wire/nothing_else_listens_test.ts",
  reason: "a test of another kind of executable",
  detail:
    "The stand-in has the debugger of `deno run`, so it must close it as a portable file does.",
  replace: [['debugger port"), !compiled)', 'debugger port"), true)']],
};

/** Adds the exceptions that the kind of the executable under test needs. */
export function forBuildKind(release: Release): Release {
  const { commit } = release;
  const exceptions = [...release.exceptions];
  if (commit === "391b364c") exceptions.push(...withLimits("cli/descriptors_test.ts"));
  if (FROM_169433F4.includes(commit)) {
    exceptions.push(...withLimits("interop/odd_machines_test.ts"));
  }
  if ([...BEFORE_169433F4, ...FROM_169433F4].includes(commit) && isStandIn()) {
    exceptions.push(WITH_DEBUGGER);
  }
  return { ...release, exceptions };
}
