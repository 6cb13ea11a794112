import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { assertLastOfManyNodes } from "./dead_nodes.ts";
import { HOT, said, siteWith } from "./sparkplug_site.ts";
import { assertChangesEndWithDeaths, assertChangesEndWithWills } from "./will_changes.ts";
import { assertWillsOutrank, dies, siteWithLinks } from "./wills.ts";

Deno.test("K19 a Will outranks what arrived before it, and the next message outranks the Will", () =>
  assertWillsOutrank());

Deno.test("K19 changes ends with the Will that last answers with, at its receipt", () =>
  assertChangesEndWithWills());

Deno.test("K19 changes, last and devices agree on Sparkplug deaths", () =>
  assertChangesEndWithDeaths());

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

Deno.test("K19 retention deletes a Will's note with its row", async () => {
  await using site = await siteWithLinks({
    lost: { table: "links", value: "state", equals: "lost" },
  });
  await dies(site, "links/a", { state: "lost" });
  const notes = () => {
    using database = openDatabase(site.broker.database);
    return database.prepare("SELECT 1 FROM latest_values WHERE channel = '$saguin/table-wills'")
      .all();
  };
  assert.equal(notes().length, 1);
  for (const route of site.document.ingest.routes) {
    if (route.table === "links") route.retention_period = "1s";
  }
  site.document.broker.storage.delay_deletions = false;
  await site.reload();
  await until("the note's end", () => notes().length === 0);
});

Deno.test("K19 the broker starts without the notes of Wills, and raises a problem", async () => {
  await using site = await siteWithLinks({
    lost: { table: "links", value: "state", equals: "lost" },
  });
  const isProblem = async () =>
    /"wills_not_kept"/.test(JSON.stringify(await site.get("overview/status")));
  assert.equal(await isProblem(), false);
  await site.broker.stop();
  {
    using database = new DatabaseSync(site.broker.database);
    database.exec(`DELETE FROM channels WHERE name = '$saguin/table-wills';
      CREATE TRIGGER picky BEFORE INSERT ON channels WHEN new.name = '$saguin/table-wills'
      BEGIN SELECT RAISE(ABORT, 'not this one'); END`);
  }
  await site.broker.startAgain();
  assert.equal(await isProblem(), true);
  await dies(site, "links/a", { state: "lost" });
  await site.expect("lost/links/a firing lost");
});

Deno.test("K19 last knows which of many nodes are dead", () => assertLastOfManyNodes());

Deno.test("K19 a row after a death counts after a kill, also if the first such row was refused", async () => {
  await using site = await siteWith({ hot: HOT });
  const born = Date.now() - 60_000;
  const nodes = ["a", "b", "c"];
  await site.publish(...nodes.flatMap((node) => [
    said("DBIRTH", `${node}/d`, 20, born),
    said("NDEATH", node, 0, born - 1_000),
  ]));
  {
    using database = new DatabaseSync(site.broker.database, { timeout: 5_000 });
    database.exec(
      "CREATE TRIGGER picky BEFORE INSERT ON edge BEGIN SELECT RAISE(ABORT, 'no'); END",
    );
    assert.ok((await site.offer(said("DDATA", "b/d", 21, born - 2_000)))[0] >= 0x80);
    database.exec("DROP TRIGGER picky");
  }
  await site.publish(...["a/d", "b/d"].map((device) => said("DDATA", device, 22, born - 2_000)));
  await site.restart("kill");
  for (const by of ["node", "node,device", "kind,node", "_sender"]) {
    const { rows } = await site.get(`ingest/edge/last?by=${by}&values=temp`);
    const temps = rows.map(({ temp }) => temp);
    assert.deepEqual(temps, by === "kind,node" ? [20, 20, 20, 22, 22] : [22, 22, 20], by);
  }
});

Deno.test("K19 a death still counts when storage has refused its repeat", async () => {
  await using site = await siteWith({ hot: HOT });
  const death = said("DDEATH", "n/a", undefined, Date.now() - 60_000);
  await site.publish(said("DBIRTH", "n/a", 20), death);
  {
    using database = new DatabaseSync(site.broker.database, { timeout: 5_000 });
    database.exec(
      "CREATE TRIGGER picky BEFORE INSERT ON edge BEGIN SELECT RAISE(ABORT, 'no'); END",
    );
  }
  assert.ok((await site.offer(death, death)).every((code) => code >= 0x80));
  assert.equal((await site.get("ingest/edge/last?by=device")).rows[0].kind, "DDEATH");
});

Deno.test("K19 too many outdated NDEATHs are a problem until their rows are deleted", async () => {
  await using site = await siteWith({ hot: HOT });
  const isProblem = async () =>
    /"wills_not_kept"/.test(JSON.stringify(await site.get("overview/status")));
  const all = (type: string, bdSeq: number) =>
    Array.from({ length: 500 }, (_, n) => said(type, `n${n}`, bdSeq));
  for (const bdSeq of [0, 1]) await site.publish(...all("NBIRTH", bdSeq));
  for (let round = 0; round < 10; round++) await site.publish(...all("NDEATH", 0));
  assert.equal(await isProblem(), false);
  await site.publish(said("NDEATH", "n0", 0));
  await until("the problem", isProblem);
  const { status } = await site.request("ingest/edge?topic=spBv1.0/g/NDEATH/n0", {
    method: "DELETE",
  });
  assert.equal(status, 200);
  await until("the problem's end", async () => !await isProblem());
});
