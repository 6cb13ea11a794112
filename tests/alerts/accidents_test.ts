/** Rules through restarts, backlogs, repeats and changes of columns, on the executable. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { published } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { AlertSite } from "./site.ts";
import { assertStoredReadings } from "./stored_readings.ts";
import { GREETING } from "../bridge/greeting.ts";

const HOT = { table: "zigbee", value: "temp", above: 8 };

function bridgeTo(site: AlertSite) {
  const properties = { userProperties: GREETING };
  return WireClient.connected(site.broker.port, { clientId: "north", properties });
}

Deno.test("K3 a thaw within a backlog is told, a short one is not, and a replay changes nothing", async () => {
  await using site = await AlertSite.start(
    { rules: { hot: { ...HOT, for: "25m" } } },
    { edit: ({ ingest }) => ingest.routes[1].received_at = "origin" },
  );
  const from = Date.now() - 86_400_000;
  const backlog = async (topic: string) => {
    using bridge = await bridgeTo(site);
    for (const [n, temp] of [1, 9, 1, 10, 11, 12, 2].entries()) {
      const payload = JSON.stringify({ temp });
      const relay = { id: crypto.randomUUID(), qos: 1, trail: "north", receivedMs: from + n * 6e5 };
      const userProperties = headersOf(relay, retainedText(topic, payload));
      await published(bridge, topic, payload, { properties: { userProperties } });
    }
  };
  await backlog("zigbee/a");
  const [{ since }] = await site.expect("hot/zigbee/a firing 12", "hot/zigbee/a resolved 2");
  assert.equal(Date.parse(since), from + 3 * 6e5);
  await backlog("zigbee/a");
  await backlog("zigbee/b");
  await site.expect("hot/zigbee/b firing 12", "hot/zigbee/b resolved 2");
});

Deno.test("a bridge's unchanged retained value ends no silence on connecting, but does so later", async () => {
  const rules = { hot: HOT, silent: { table: "zigbee", topic: "zigbee/a", silent_for: "1s" } };
  await using site = await AlertSite.start({ rules });
  const connect = async (...payloads: string[]) => {
    using bridge = await bridgeTo(site);
    for (const payload of payloads) await published(bridge, "zigbee/a", payload, { retain: true });
  };
  await connect("ON");
  await site.expect("silent/zigbee/a firing null");
  await connect("ON");
  rules.silent.silent_for = "1h";
  await site.restart("kill");
  await connect("ON", "ON");
  await site.publish(["zigbee/marker", { temp: 9 }]);
  await site.expect("hot/zigbee/marker firing 9");
  rules.silent.silent_for = "1s";
  await site.reload();
  using bridge = await bridgeTo(site);
  await until("a live device to end its silence", async () => {
    await published(bridge, "zigbee/a", "ON", { retain: true });
    return (await site.told()).some(({ state }) => state === "resolved");
  });
});

Deno.test("K6 kills and changes of columns keep an alert, and a probe whose last value is long ago", async () => {
  const probe = { table: "zigbee", value: "Air.Temp" };
  const rules = { hot: { ...probe, above: 8 }, dead: { ...probe, silent_for: "1h" } };
  await using site = await AlertSite.start({ rules });
  await site.publish(["zigbee/a", { Air: { Temp: 9 } }], ...Array(200).fill(["zigbee/a", {}]));
  await site.expect("hot/zigbee/a firing 9");
  const route = site.document.ingest.routes[1];
  route.columns = { "Air.Temp": "REAL" };
  await site.reload();
  route.columns = { warmth: { type: "REAL", from: "Air.Temp" } };
  rules.hot.value = "warmth";
  rules.dead.silent_for = "1s";
  await site.restart("kill");
  await site.expect("dead/zigbee/a firing 9");
  assert.equal((await site.get("alerts")).alerts.length, 2);
});

Deno.test("repeat_interval announces the current value again, unless the rule switches it off", async () => {
  const rules = { hot: HOT, once: { ...HOT, repeat_interval: "0s" } };
  await using site = await AlertSite.start({ repeat_interval: "1s", rules });
  await site.publish(["zigbee/a", { temp: 9 }], ["zigbee/a", { temp: 12 }]);
  await site.restart("kill");
  const before = (await site.told()).length;
  const told = await until("repeats", async () => {
    const all = await site.told();
    return all.length > Math.max(2, before) + 1 && all;
  });
  const { hot, once } = Object.groupBy(told, ({ rule }) => rule);
  assert.match(hot.at(-1).text, /is 12, above 8\. The alert has lasted \d+s\.$/);
  assert.deepEqual([hot.at(-1).value, hot.at(-1).since, once.length], [12, hot[0].since, 1]);
});

Deno.test("the page names a rule that matches nothing and one that flaps, until they are corrected", async () => {
  const rules = { hot: { ...HOT }, typo: { ...HOT, value: "tmep", above: 50 } };
  await using site = await AlertSite.start({ rules });
  const listed = (expected: string) =>
    until(expected, async () => {
      const { problems } = await site.get("overview/status");
      return problems.filter(({ kind }) => kind.startsWith("rule_"))
        .map(({ kind, subject }) => `${kind} ${subject}`).join() === expected;
    });
  await listed("");
  await site.publish(["zigbee/a", { temp: 1 }]);
  await listed("rule_unmatched typo");
  await site.restart("kill");
  await listed("rule_unmatched typo");
  for (let n = 0; n < 5; n++) {
    await site.publish(["zigbee/a", { temp: 9 }], ["zigbee/a", { temp: 1 }]);
  }
  await listed("rule_flapping hot,rule_unmatched typo");
  rules.hot.keep_firing_for = "1h";
  rules.typo.value = "temp";
  await site.reload();
  await listed("");
});

Deno.test("the manual's rules find an unavailable device and a dead probe", async () => {
  const manual = Deno.readTextFileSync(
    new URL("../../rfcs/manual/dead-devices.md", import.meta.url),
  );
  const [, block] = /accidents_test.ts -->\n```yaml\n([^`]*)/.exec(manual)!;
  const { ingest, alerts } = YAML.parse(block.replaceAll(/for: \w+/g, "for: 1s"));
  await using site = await AlertSite.start(alerts, {
    edit: (document) => document.ingest.routes.push(...ingest.routes),
  });
  await site.publish(
    ["zigbee2mqtt/door/availability", { state: "offline" }],
    ["zigbee2mqtt/freezer", { temperature: -19 }],
  );
  await site.expect(
    "offline/zigbee2mqtt/door/availability firing offline",
    "probe/zigbee2mqtt/freezer firing -19",
  );
});

Deno.test("K1 a changed rule does not take an upload of old readings for a fallen clock", async () => {
  const rules = { hot: { ...HOT, table: "plant" } };
  await using site = await AlertSite.start({ rules });
  const ago = (hours: number, temp: number) =>
    ["plant/a", { ts: Date.now() - hours * 3_600_000, temp }] as const;
  await site.publish(ago(0, 12), ago(5, 1), ago(4, 2));
  await site.expect("hot/plant/a firing 12");
  rules.hot.above = 9;
  await site.restart("stop");
  await site.publish(ago(0, 3));
  await site.expect("hot/plant/a resolved 3");
});

Deno.test("K1 stored readings change no alert, also after a kill", () => assertStoredReadings({}));

Deno.test("old records that a bridge sends at each connection end no silence", async () => {
  const rules = { silent: { table: "plant", silent_for: "2s" } };
  await using site = await AlertSite.start({ rules });
  const now = Date.now();
  for (const round of [0, 1, 2]) {
    using bridge = await bridgeTo(site);
    for (const ts of [now - 3_600_000, now]) {
      await published(bridge, "plant/a", JSON.stringify({ ts }));
    }
    await site.publish([`plant/marker${round}`, {}]);
    const first = round === 0 ? ["silent/plant/a firing null"] : [];
    await site.expect(...first, `silent/plant/marker${round} firing null`);
  }
});

Deno.test("a stop right after storage has recovered stores the waiting changes", async () => {
  await using site = await AlertSite.start({ rules: { hot: HOT } });
  await site.publish(["zigbee/a", { temp: 9 }]);
  await site.expect("hot/zigbee/a firing 9");
  using database = openDatabase(site.broker.database);
  database.exec(
    "CREATE TRIGGER no BEFORE INSERT ON latest_values BEGIN SELECT RAISE(ABORT, 'no'); END",
  );
  await site.offer(["zigbee/a", { temp: 1 }]);
  await site.broker.line(/alerts wait for their storage/);
  database.exec("DROP TRIGGER no");
  await site.restart("stop");
  await site.publish(["zigbee/a", { temp: 10 }]);
  await site.expect("hot/zigbee/a resolved 1", "hot/zigbee/a firing 10");
});

Deno.test("a repeated batch ends no silence, nor does a repeat after a time column was added", async () => {
  const rules = {
    hot: HOT,
    single: { table: "zigbee", topic: "zigbee/a", silent_for: "1s" },
    batch: { table: "plant", silent_for: "1s" },
  };
  await using site = await AlertSite.start(
    { rules },
    { edit: ({ ingest }) => ingest.routes[0].each = "rows" },
  );
  const rows = [0, 600, 1_200].map((seconds) => ({ ts: 1_700_000_000 + seconds }));
  const send = () => site.publish(["zigbee/a", rows[0]], ["plant/a", { rows }]);
  await send();
  await site.expect("single/zigbee/a firing null", "batch/plant/a firing null");
  site.document.ingest.routes[1].columns = { ts: "TIMESTAMP", temp: "REAL" };
  await site.restart("stop");
  await send();
  await site.publish(["zigbee/marker", { temp: 9 }]);
  await site.expect("hot/zigbee/marker firing 9");
});
