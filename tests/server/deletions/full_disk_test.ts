/** A full disk ends a wait only if the deletion frees a useful amount. */
import assert from "node:assert/strict";
import { left, subscribed } from "../../support/clients.ts";
import { WireClient } from "../../support/wire.ts";
import { DAY, MINUTE } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { assertEndsOnlyIfUseful, endedEarly, LARGE, refuseForDisk } from "./full_disk.ts";
import { RetentionSite } from "./site.ts";

const times = (count: number, make) => Array.from({ length: count }, (_, n) => make(n));

Deno.test("a full disk ends the waits of those periods that would free a useful amount now", () =>
  assertEndsOnlyIfUseful({}));

Deno.test("a full disk ends the wait of a smaller retention_bytes once enough lies beyond it", async () => {
  const keeping = (bytes) => ({ channels: `log: {type: append, retention_bytes: ${bytes}}` });
  await using site = new RetentionSite(keeping("none"), false);
  await site.start();
  await site.reload(keeping("1MiB"));
  for (const [records, ended] of [[15, []], [5, ["channel:log"]]]) {
    await site.publish(...times(records, () => ["log/a", LARGE]));
    await refuseForDisk(site);
    assert.deepEqual(endedEarly(site), ended);
  }
});

Deno.test("a full disk ends small waits that are useful together, but not the smallest", async () => {
  const names = ["a", "b", "c", "d"];
  const keeping = (period) => ({
    channels: names.map((name) => `${name}: {type: append, retention_period: ${period}}`).join(
      "\n",
    ),
  });
  await using site = new RetentionSite(keeping("30d"), false);
  await site.start();
  for (const [name, records] of Object.entries({ a: 7, b: 1, c: 6, d: 5 })) {
    await site.publish(...times(records, () => [`${name}/x`, LARGE]));
  }
  await site.run(2 * DAY);
  await site.reload(keeping("1h"));
  await refuseForDisk(site);
  assert.deepEqual(endedEarly(site), ["channel:a", "channel:c"]);
});

Deno.test("a full disk ends the wait of a rollup with many figures", async () => {
  const columns = times(20, (n) => `v${n}`);
  const keeping = (period) => ({
    channels: undefined,
    ingest:
      `routes: [{filter: row/+, table: t, columns: {${columns.map((it) => `${it}: REAL`)}}, ` +
      `rollups: [{table: hours, every: 1h, by: [_topic], values: [${columns}], retention_period: ${period}}]}]`,
  });
  await using site = new RetentionSite(keeping("30d"));
  await site.start();
  await site.publish(...times(1_000, (n) => [`row/${n}`, { v0: 1 }]));
  await until("the figures", async () => {
    await site.run(MINUTE);
    return site.sql("SELECT * FROM hours").length === 1_000;
  });
  await site.run(2 * DAY);
  await site.reload(keeping("2h"));
  await refuseForDisk(site);
  assert.deepEqual(endedEarly(site), ["rollup:hours"]);
});

Deno.test("a full disk takes the large messages that a channel has claimed, but no set points", async () => {
  await using site = new RetentionSite({ channels: undefined }, false);
  await site.start();
  await site.publish(
    ...times(100, (n) => [`set/${n}`, "21", { retain: true }]),
    ...times(10, (n) => [`picture/${n}`, LARGE, { retain: true }]),
  );
  await site.reload({ channels: "set: {type: append}\npicture: {type: append}" });
  await refuseForDisk(site);
  assert.deepEqual([endedEarly(site), site.waiting], [["retained:picture"], ["retained:set"]]);
});

Deno.test("a full disk ends refused sessions only if they hold a useful amount", async () => {
  await using site = new RetentionSite({ channels: undefined }, false);
  await site.start();
  const login = { clientId: "away", cleanStart: false, properties: { sessionExpiry: 604_800 } };
  using client = await WireClient.connected(site.port, login);
  for (const filter of ["jobs/#", "news"]) await subscribed(client, filter);
  await left(client);
  for (const [messages, ended] of [[1, []], [10, ["sessions"]]]) {
    await site.restartWith({ channels: undefined });
    await site.publish(...times(messages, () => ["news", LARGE]));
    await site.restartWith({ channels: "jobs: {type: queue}" });
    await refuseForDisk(site);
    assert.deepEqual(endedEarly(site), ended);
  }
});
