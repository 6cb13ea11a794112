import { assertPlausible } from "./plausible.ts";

Deno.test("N110 an implausible value is in no column, figure or alert, in any format", () =>
  assertPlausible());
