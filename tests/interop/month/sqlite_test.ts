import { seeded } from "../../support/random.ts";
import { assertMonth } from "./month.ts";

Deno.test("K1 K2 K3 a month of accidents on SQLite has no missed alert and no false one", () =>
  assertMonth("sqlite", seeded("a month on SQLite")));
