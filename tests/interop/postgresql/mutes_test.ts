import assert from "node:assert/strict";
import { assertMutes } from "../../alerts/mute_model.ts";
import { AlertSite } from "../../alerts/site.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { serverOfFile } from "./support/server.ts";

const server = await serverOfFile();

Deno.test("K31 K32 on PostgreSQL, mutes and the history outlast kills and clock steps", () =>
  assertMutes("mutes on PostgreSQL", {
    url: server.url,
    providerKeys: `schema: ${server.schema()}`,
  }));

Deno.test("K31 K32 a mute and the history outlast a backup and a migration", async () => {
  await using site = await AlertSite.start({
    rules: { wet: { table: "plant", value: "leak", above: 0 } },
  });
  await site.publish(["plant/a", { leak: 1 }]);
  const body = JSON.stringify({ rule: "wet", for: "1d" });
  await site.request("../actions/mute-alert", { method: "POST", body });
  await site.publish(["plant/a", { leak: 0 }]);
  const state = async () => [
    ...(await site.get("alerts")).alerts,
    ...(await site.get("alerts/history")).rows,
  ];
  const before = await state();
  assert.deepEqual(before.map(({ holds, ended }) => ended ?? holds), [false, "resolved"]);
  const [copy, schema] = [`${site.broker.directory}/copy.db`, server.schema()];
  for (
    const args of [
      ["--backup", site.broker.database, copy],
      ["--sqlite-to-postgresql", copy, server.url, "--schema", schema],
    ]
  ) {
    const { code, stderr } = await runToEnd(args);
    assert.equal(code, 0, stderr);
  }
  site.document.broker.storage.providers.store = { type: "postgresql", url: server.url, schema };
  await site.restart("stop");
  assert.deepEqual(await state(), before);
});
