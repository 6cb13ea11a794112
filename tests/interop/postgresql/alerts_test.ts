import { assertModel } from "../../alerts/model.ts";
import { AlertSite } from "../../alerts/site.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("K1 K2 K4 K6 on PostgreSQL, the published changes are those of a model", () =>
  assertModel("alerts on PostgreSQL", {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
  }));

Deno.test("K2 a standby continues the alerts of the broker that it replaces", async () => {
  const alerts = { rules: { hot: { table: "plant", value: "temp", above: 8 } } };
  const options = {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
    standby: true,
  };
  await using one = await AlertSite.start(alerts, options);
  await one.broker.line(/the broker is running/);
  await using two = await AlertSite.start(alerts, options);
  await two.broker.line(/the broker stands by/);
  await one.publish(["plant/a/x", { temp: 9 }]);
  await one.expect("hot/plant/a/x firing 9");
  await one.publish(["plant/a/y", { temp: 9 }]);
  await one.broker.kill();
  await two.broker.line(/the broker is running/, 60_000);
  await two.publish(["plant/a/x", { temp: 10 }], ["plant/a/x", { temp: 1 }]);
  await two.expect("hot/plant/a/x firing 9", "hot/plant/a/x resolved 1", "hot/plant/a/y firing 9");
});
