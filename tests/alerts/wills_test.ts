import assert from "node:assert/strict";
import { openDatabase } from "../support/database.ts";
import { assertWillsOutrank, dies, siteWithLinks } from "./wills.ts";

Deno.test("K19 a Will outranks what arrived before it, and the next message outranks the Will", () =>
  assertWillsOutrank());

Deno.test("K19 a Will ends no silence, and deleting its rows deletes its note", async () => {
  await using site = await siteWithLinks({ silent: { table: "links", silent_for: "1s" } });
  const atEachWake = ["links/a", { ts: Date.parse("2020-01-01"), state: "up" }] as const;
  await site.publish(atEachWake);
  await site.expect("silent/links/a firing null");
  site.document.alerts.rules.silent.silent_for = "1h";
  await site.reload();
  for (const topic of ["links/a", "links/b"]) await dies(site, topic, { state: "lost" });
  assert.deepEqual(await site.retained(), { "silent/links/a": "firing" });
  await site.publish(atEachWake);
  await site.expect("silent/links/a resolved null");

  const { status } = await site.request("ingest/links?topic=links/a", { method: "DELETE" });
  assert.equal(status, 200);
  using database = openDatabase(site.broker.database);
  const notes = "SELECT topic FROM latest_values WHERE channel = '$saguin/table-wills'";
  assert.deepEqual(database.prepare(notes).all().map(({ topic }) => topic.split("/").at(-1)), [
    "b",
  ]);
});
