import { assertModel } from "../alerts/model.ts";

Deno.test("K1 K2 K6 on SQLite, the published changes are those of a model", () =>
  assertModel("alerts on SQLite", {}));
