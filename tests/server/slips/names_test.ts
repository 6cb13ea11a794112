import { playSlips } from "./site.ts";
import { OTHER_SLIPS } from "./slips.ts";

Deno.test("a slip in a name, a filter or a list that is taken back loses nothing", (context) =>
  playSlips(context, OTHER_SLIPS));
