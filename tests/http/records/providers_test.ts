import { checkRecords } from "./provider_cases.ts";

for (const provider of ["memory", "sqlite"] as const) {
  Deno.test(`H2.1 records are read over HTTP from ${provider}`, (test) =>
    checkRecords(test, { provider }));
}
