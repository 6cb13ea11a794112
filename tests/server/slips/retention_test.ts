import { playSlips } from "./site.ts";
import { RETENTION_SLIPS } from "./slips.ts";

Deno.test("a slip of retention that is taken back within a day loses nothing", (context) =>
  playSlips(context, RETENTION_SLIPS));
