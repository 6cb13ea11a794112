import assert from "node:assert/strict";
import { InProcessServer, MINUTE } from "../support/server.ts";
import { ownAlerts } from "./own_alerts.ts";

const KIND = "restart_needed";

const routes = (...tables: string[]) =>
  `routes: [${tables.map((table) => `{filter: ${table}/#, table: ${table}}`)}]`;

Deno.test("a setting that waits for a restart is a problem at once, and an alert after an hour", async () => {
  await using server = await InProcessServer.start({ alerts: "broker: true" });
  assert.ok(await server.reload({ limits: "max_connections: 7" }));
  assert.match(`${await server.problems(KIND)}`, /^warning: 1 changed .*limits.max_connections\./);
  await server.time.leap(50 * MINUTE);
  assert.ok(await server.reload({ limits: undefined }));
  assert.deepEqual(await server.problems(KIND), []);

  assert.ok(await server.reload({ limits: "max_connections: 7" }));
  await server.time.leap(59 * MINUTE);
  assert.deepEqual(await ownAlerts(server, KIND), {});
  // Neither a failed reload nor a further change begins the hour again.
  assert.ok(!await server.reload({ limits: "max_connections: many" }));
  assert.ok(await server.reload({ limits: "max_connections: 8", acknowledge: "committed" }));
  await server.time.leap(MINUTE);
  const { process } = await ownAlerts(server, KIND);
  for (const key of [/max_connections/, /store\.acknowledge/]) assert.match(process, key);

  await server.restart();
  assert.deepEqual([await server.problems(KIND), await ownAlerts(server, KIND)], [[], {}]);
});

Deno.test("applied changes and other spellings need no restart, and a removed table is named", async () => {
  await using server = await InProcessServer.start({
    limits: "max_message_size: 1MiB",
  });
  for (
    const change of [
      {},
      { channels: "log: {type: append}", logLevel: "debug" as const },
      { channels: "log: {type: append, retention_period: 9d}", alerts: "broker: true" },
      { ingest: routes("kiln") },
      { ingest: routes("press", "kiln") },
      { limits: "max_message_size: 1024KiB" },
    ]
  ) {
    assert.ok(await server.reload(change));
    assert.deepEqual(await server.problems(KIND), [], JSON.stringify(change));
  }
  assert.ok(await server.reload({ ingest: routes("kiln") }));
  assert.match(`${await server.problems(KIND)}`, /restart: ingest.routes of table press\. /);
});

Deno.test("a table that is removed on the page is no problem, even if it was the last", async () => {
  await using server = await InProcessServer.start({ editsFile: "edits.yaml" });
  const edit = async (change) => {
    assert.equal(await server.status("POST", "/v1/operations/edits", change), 200);
    assert.deepEqual(await server.problems(KIND), []);
  };
  const saved = ["kiln", "press"].map((table) => ({ table, filter: `${table}/#` }));
  for (const route of saved) await edit({ change: "add-route", route });
  await server.restart();
  for (const route of saved) await edit({ change: "remove-route", ...route });
  assert.ok(await server.reload({ limits: "max_connections: 7" }));
  assert.match(`${await server.problems(KIND)}`, /^warning: 1 changed .*limits.max_connections\./);
});
