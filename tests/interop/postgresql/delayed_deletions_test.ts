import assert from "node:assert/strict";
import {
  assertTableYieldsAboveItsLimit,
  assertYieldsBeforeRefusal,
  RoomSite,
} from "../../server/deletions/room_site.ts";
import { assertEndsOnlyIfUseful } from "../../server/deletions/full_disk.ts";
import {
  assertEndsBeforeRefusal,
  assertJudgesByAges,
  assertWaitsForADay,
} from "../../server/deletions/site.ts";
import { DAY } from "../../support/server.ts";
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

Deno.test("old data makes room below max_bytes of PostgreSQL before a burst is refused", () =>
  assertYieldsBeforeRefusal(newSchema()));

Deno.test("a table of PostgreSQL above default_retention_bytes loses its oldest rows", () =>
  assertTableYieldsAboveItsLimit(newSchema()));

Deno.test("a full disk of PostgreSQL takes all old data, since its room cannot be measured", async () => {
  await using site = await RoomSite.start(newSchema());
  await site.publish(["log/a", "old"], ["row/a", { v: 1 }]);
  await site.run(8 * DAY);
  await site.publish(["log/a", "young"]);
  site.provider.roomKeeper.refusedForRoom("disk");
  await site.run(0);
  assert.deepEqual([site.count("log"), await site.rows()], [1, []]);
});
