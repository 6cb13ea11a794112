import assert from "node:assert/strict";
import { assertChangesAreForetold } from "../../ingest/changes.ts";
import { route } from "../../ingest/growing.ts";
import { IngestPlant } from "../../ingest/plant.ts";
import { assertRefused, check } from "../../support/forecast.ts";
import { freePort } from "../../support/ports.ts";
import { PASSWORD, PostgresServer, urlOf } from "./support/server.ts";

Deno.test("the check foretells a start on PostgreSQL", async (t) => {
  await using server = await PostgresServer.start();
  const { url } = server;
  await t.step(
    "after random changes",
    () => assertChangesAreForetold({ url, sql: (_, sql) => server.sql("saguin", sql) }),
  );
  await server.sql("public", "DROP SCHEMA saguin CASCADE");

  const rollup = "{table: hourly, values: [t]}";
  const good = { url, channels: "jobs: {type: queue}", ingest: route("t: REAL, p: REAL", rollup) };
  await using plant = await IngestPlant.start(good);
  const { broker } = plant;
  await server.sql("saguin", "CREATE VIEW report AS SELECT p FROM readings");
  await broker.stop();
  const refused = {
    "a channel of another type": { channels: "jobs: {type: append}" },
    "a column that a view needs": { ingest: route("t: REAL", rollup) },
    "a wrong password": { url: url.replace(PASSWORD, "wrong") },
  };
  for (const [name, change] of Object.entries(refused)) {
    await t.step(name, async () => {
      plant.configure({ ...good, ...change });
      await assertRefused(broker, await check(broker));
    });
  }
  await t.step("a server that is down is listed, and is no error", async () => {
    plant.configure({ ...good, url: urlOf({ port: freePort() }) });
    const { code, stdout, stderr } = await check(broker, "--strict");
    assert.deepEqual([code, stderr], [0, ""]);
    assert.match(stdout, /^not read: provider store: /m);
  });
  await t.step("a login that depends on who asks is listed, and is no error", async () => {
    const rules = `${server.folder}/data/pg_hba.conf`;
    Deno.writeTextFileSync(
      rules,
      `host all stranger 127.0.0.1/32 reject\n${Deno.readTextFileSync(rules)}`,
    );
    await server.set("work_mem", "5MB"); // This waits until the server has read its files again.
    plant.configure({ ...good, url: url.replace("saguin:", "stranger:") });
    const { code, stdout, stderr } = await check(broker, "--strict");
    assert.deepEqual([code, stderr], [0, ""]);
    assert.match(stdout, /^not read: provider store: .*pg_hba/m);
  });
});
