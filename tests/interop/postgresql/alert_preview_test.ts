import assert from "node:assert/strict";
import { AlertSite } from "../../alerts/site.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("K23 on PostgreSQL, a preview shows the devices and the alerts of its rule", async () => {
  const gone = { by: "id", value: "state", not_equals: "up" };
  const options = { url: server.url, providerKeys: `schema: ${server.schema()}` };
  await using site = await AlertSite.start(
    {
      rules: {
        gone: { table: "zigbee", ...gone },
        some: { table: "zigbee", ...gone, devices: ["b", "c"] },
      },
    },
    options,
  );
  await site.publish(
    ...[["a", "up"], ["b", "up"], ["a", "lost"]].map((
      [id, state],
    ) => ["zigbee/hub", { id, state }]),
  );
  const { phone } = await site.get("alerts/status?phone=true");
  await site.restart("kill");
  assert.deepEqual((await site.get("alerts/status?phone=true")).phone, {
    ...phone,
    is_stored: true,
  });
  const previewed = async (keys) =>
    (await site.get(`ingest/zigbee/alert-preview?${new URLSearchParams(keys)}`)).devices.map((
      { by, meets },
    ) => `${by} ${meets}`);
  assert.deepEqual(await previewed(gone), ["a true", "b false"]);
  assert.deepEqual(await previewed({ by: "id", silent_for: "1h" }), ["a false", "b false"]);
  assert.deepEqual(await previewed({ ...gone, devices: "b" }), ["b false"]);
  assert.deepEqual(await previewed({ by: "id", silent_for: "1h", devices: "a" }), ["a false"]);
  const some = await until("the lists", async () => {
    const { rules } = await site.get("alerts/status");
    return rules.every(({ devices }) => devices !== null) && rules[1];
  });
  assert.deepEqual(
    [some.firing, ...some.listed.map(({ last_reading }) => last_reading !== null)],
    [0, true, false],
  );
  const { devices, firing } = await until(
    "the count",
    async () => (await site.get("alerts/status")).rules.find(({ devices }) => devices !== null),
  );
  assert.deepEqual([devices, firing], [2, 1]);
});
