import { seeded } from "../../support/random.ts";
import { assertMonth } from "./month.ts";

Deno.test("K1 K2 K3 a month of accidents on PostgreSQL has no missed alert and no false one", () =>
  assertMonth("postgresql", seeded("a month on PostgreSQL")));
