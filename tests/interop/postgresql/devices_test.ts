import assert from "node:assert/strict";
import { AlertSite } from "../../alerts/site.ts";
import { until } from "../../support/wait.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("on PostgreSQL, the list of devices has the last rows after a restart", async () => {
  const schema = server.schema();
  await using site = await AlertSite.start(
    {
      rules: {
        wet: { table: "plant", by: "id", value: "leak", above: 0 },
        hot: { table: "zigbee", by: "id", value: "temp", above: 50 },
      },
    },
    { url: server.url, providerKeys: `schema: ${schema}` },
  );
  for (let i = 0; i < 6; i++) await site.publish(["zigbee/hub", { id: 7, temp: 20 }]);
  await server.sql(
    "saguin",
    `UPDATE ${schema}.zigbee SET _received_at = _received_at - (30 - _id) * 300000`,
  );
  const ts = Date.now();
  await site.publish(
    ["zigbee/hub", { id: 8, temp: 21 }],
    ["plant/a", { ts, id: "sink", leak: 1 }],
    ["plant/a", { ts, id: "oven", temp: 200 }],
  );
  await site.restart("stop");
  const { rows } = await until("the devices", async () => {
    const answer = await site.get("devices?day=true");
    return !answer.loading && answer.rows.every(({ values }) => values[0].day) && answer;
  });
  assert.deepEqual(
    rows.map((
      { name, state, values: [{ value, day }] },
    ) => [name, state, value, day.findLast((it) => it !== null)]),
    [
      ["sink", "firing", 1, 1],
      ["hub/7", "silent", 20, 20],
      ["hub/8", "ok", 21, 21],
      ["oven", "ok", 200, 200],
    ],
  );
});
