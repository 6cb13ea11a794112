import { checkRecords } from "./provider_cases.ts";

for (const provider of ["memory", "sqlite"] as const) {
  Deno.test(`records are read over HTTP from ${provider}`, (test) =>
    checkRecords(test, { provider }));
}
