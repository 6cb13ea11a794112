import assert from "node:assert/strict";
import { hasHistory } from "../../support/releases.ts";
import { sensor } from "../../operations/devices/announcing.ts";
import { playLife } from "../../operations/saved/life.ts";
import { killDuringSave } from "../../operations/saved/retained.ts";
import { SavingSite } from "../../operations/saved/site.ts";
import { continueReleasedSite } from "../../operations/saved/upgrade.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("through a site's life on PostgreSQL, each reading stays in its plot", () =>
  playLife(105, server));

Deno.test(
  "what the page of 0.6.0 has saved on PostgreSQL goes on",
  { ignore: !hasHistory() },
  () => continueReleasedSite(server),
);

Deno.test("a save after a kill stores the other retained messages, and none twice", () =>
  killDuringSave(server));

Deno.test("a further column rewrites no table, and the devices are listed while it is filled", async () => {
  await using site = await SavingSite.start({ server });
  await site.publish("pg/a", { t: 1, ctid: 2 });
  const { table } = await site.save("pg/a");
  await site.publish("pg/b", { power: 2 });
  // With such a span of ids the column is filled in the background, where this trigger stops it.
  await site.sql(
    `INSERT INTO ${table} (_id, _topic, _received_at, doc) VALUES (99999, 'pg/c', ${Date.now()}, '{}')`,
  );
  await site.sql(
    "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE lock_not_available; END'",
  );
  await site.sql(`CREATE TRIGGER slow BEFORE UPDATE ON ${table} EXECUTE FUNCTION refuse()`);
  const files = () =>
    site.sql(`SELECT pg_relation_filenode(unnest('{${table},${table}_hourly}'::regclass[]))::text`);
  const before = await files();
  await site.saveField("pg/b", "power");
  assert.deepEqual(await files(), before);
  const { rows: [{ columns }] } = await site.get("ingest");
  assert.deepEqual(columns.filter(({ filling }) => filling).map(({ name }) => name), ["power"]);
  assert.equal((await site.get(`ingest/${table}/devices`)).rows.length, 2);
  assert.equal((await site.get("messages/stored", { topic: "pg/b" })).tables[0].table, table);
});

Deno.test("Keep history makes its tables, also for keys that are PostgreSQL's own names", async () => {
  await using site = await SavingSite.start({ server });
  const fields = ["xmin", "user", "Power", "POWER"];
  for (const [topic, payload] of fields.map((field) => sensor("pg", field, "W"))) {
    await site.publish(topic, payload);
  }
  const { changes } = await site.get("devices/history");
  await site.change("several", { changes, retained: true });
  await site.publish("lab/pg", Object.fromEntries(fields.map((field, i) => [field, i])));
  const { columns } = changes[0].route;
  const cells = Object.keys(columns).map((name) => `"${name}"`).join(" + ");
  assert.deepEqual(await site.sql(`SELECT ${cells} FROM lab`), [6]);
});
