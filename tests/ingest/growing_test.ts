import { assertFillsAcrossKills, assertGrows, ON_A_FILE } from "./growing.ts";

Deno.test("a reload adds columns and changes values, and every figure stays", () =>
  assertGrows(ON_A_FILE));

Deno.test("a new value counts each stored row once, across a kill", () =>
  assertFillsAcrossKills(ON_A_FILE));
