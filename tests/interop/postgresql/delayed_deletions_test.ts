import { assertEndsOnlyIfUseful } from "../../server/deletions/full_disk.ts";
import {
  assertEndsBeforeRefusal,
  assertJudgesByAges,
  assertWaitsForADay,
} from "../../server/deletions/site.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();
const newSchema = () => ({ url: server.url, providerKeys: `schema: ${server.schema()}` });

Deno.test("a shorter retention waits for a day of running on PostgreSQL", () =>
  assertWaitsForADay(newSchema()));

Deno.test("a site on PostgreSQL that gains the line waits only if it has a slip", async () => {
  for (const isMistyped of [false, true]) await assertJudgesByAges(newSchema(), isMistyped);
});

Deno.test("the wait ends before max_bytes of PostgreSQL refuses a publish", () =>
  assertEndsBeforeRefusal(newSchema(), "provider"));

Deno.test("a full disk of PostgreSQL ends only the waits that would free a useful amount", () =>
  assertEndsOnlyIfUseful(newSchema()));
