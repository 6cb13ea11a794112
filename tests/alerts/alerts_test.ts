/** Rules, messages, rights and limits of alerts, on the executable. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import { headersOf } from "../../src/broker/peers/relays.ts";
import { IMPORTED_ID } from "../../src/storage/contract/ingest.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { Receiver } from "../bridge/receiver.ts";
import { Watcher } from "../broker/presence/watcher.ts";
import { ALERT_CATALOGUE } from "../operations/catalogue.ts";
import { runToEnd } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { AlertSite } from "./site.ts";
import { GREETING } from "../bridge/greeting.ts";

const MANUAL = ["alerts.md", "dead-devices.md"].map((page) =>
  Deno.readTextFileSync(new URL(`../../rfcs/manual/${page}`, import.meta.url))
).join("");
const LEAK = { table: "zigbee", value: "water_leak", equals: true };
const WET = { water_leak: true };

function sql(site: AlertSite, statement: string) {
  using database = openDatabase(site.broker.database);
  return database.prepare(statement).all().map((row) => ({ ...row }));
}

function dismiss(site: AlertSite, device: object, user?: string) {
  const request = { method: "POST", body: JSON.stringify(device) };
  return site.request("../actions/dismiss-device", request, user).then(({ status }) => status);
}

Deno.test("K2 K3 K13 the manual's rules fire, and readings that change nothing write nothing more", async () => {
  const [first, ...others] = [...MANUAL.matchAll(/```yaml\n([^`]*)```/g)]
    .map(([, block]) => YAML.parse(block.replace(/ for: \d+m/, " for: 1s")));
  const centre = others.find(({ alerts }) => alerts?.rules?.gateway);
  const rules = { ...first.alerts.rules, ...centre.alerts.rules };
  await using site = await AlertSite.start(
    { ...first.alerts, rules },
    { edit: ({ ingest }) => ingest.routes.push(...first.ingest.routes, ...centre.ingest.routes) },
  );
  using watcher = await Watcher.at(site.broker.port, "$SYS/alerts/#");
  await site.publish(
    ["zigbee2mqtt/freezer", { temperature: -8.5, battery: "unavailable" }],
    ["zigbee2mqtt/hall", { temperature: 20, battery: 9 }],
    ["zigbee2mqtt/test", WET],
    ["sites/north/status", "offline"],
    ["sites/south/status", "online"],
  );
  const told = await site.expect(
    "freezer/zigbee2mqtt/freezer firing -8.5",
    "battery/zigbee2mqtt/hall firing 9",
    "leak/zigbee2mqtt/test firing true",
    "gateway/sites/north/status firing offline",
  );
  const { qos, body } = await watcher.first("$SYS/alerts/freezer/zigbee2mqtt/freezer");
  const example = JSON.parse(/```json\n([^`]*)```/.exec(MANUAL)![1].replace("10m", "1s"));
  const { since, broker, time } = body;
  assert.deepEqual([qos, body], [1, { ...example, since, broker, time }]);
  assert.ok(Date.parse(time) - Date.parse(since) >= 990);
  await site.broker.line(new RegExp(`broker=${broker} msg="an alert is firing" rule=freezer`));
  assert.equal(
    told.find(({ rule }) => rule === "leak")!.text,
    "Alert leak: water_leak of zigbee2mqtt/test is true.",
  );
  const metrics = (await site.request("/metrics")).body;
  assert.match(metrics, /^saguin_alerts_firing\{rule="leak"\} 1$/m);
  for (const [name, type] of ALERT_CATALOGUE) assert.ok(metrics.includes(`TYPE ${name} ${type}`));

  const written = () => sql(site, "SELECT next FROM channels WHERE name = '$saguin/alerts'");
  const before = written();
  await site.publish(
    ["zigbee2mqtt/freezer", { temperature: -3 }],
    ["zigbee2mqtt/new", { battery: 80, water_leak: false }],
    ["zigbee2mqtt/test", { water_leak: "unknown" }],
  );
  assert.deepEqual([written(), before.length], [before, 1]);
  await site.publish(
    ["zigbee2mqtt/hall", { battery: 90 }],
    ["zigbee2mqtt/test", {
      water_leak: 0,
    }],
  );
  await site.expect("leak/zigbee2mqtt/test resolved 0");
});

Deno.test("K1 devices are told apart, found in old rows, dismissed and deleted", async () => {
  await using site = await AlertSite.start(undefined);
  await site.publish(
    ["plant/a/hub", { id: "x/1+", temp: 9 }],
    ["plant/a/hub", { id: "<!channel>", temp: 9 }],
    ["plant/a/hub", { temp: 9 }],
    ["plant/b/hub", { id: "y", temp: 9 }],
    ["plant/c/old", {}],
    ["zigbee/hub", { dev: { id: 7 }, pos: { lat: 60 } }],
    ["zigbee/hub", { dev: { id: 8 }, pos: { lat: 50 } }],
  );
  await site.broker.stop();
  sql(site, "UPDATE plant SET _received_at = 1600000000000 WHERE _topic = 'plant/c/old'");
  for (const topic of ["plant/c/old", "plant/retired/old"]) {
    sql(
      site,
      "INSERT INTO plant (_topic, _received_at, _message_id, doc) VALUES " +
        `('${topic}', 1700000000000, '${IMPORTED_ID}', '{"id": "z", "temp": 9}')`,
    );
  }
  await site.broker.startAgain();
  const rules = {
    hot: { table: "plant", by: "id", value: "temp", above: 8, below: 2 },
    north: { table: "zigbee", by: "dev.id", value: "pos_lat", above: 55 },
    quiet: { table: "plant", topic: "plant/+/old", silent_for: "1s" },
    mute: { table: "zigbee", by: "dev_id", silent_for: "1s" },
    typo: { table: "zigbee", value: "pos.lta", above: 55 },
  };
  site.document.alerts = { rules };
  await site.reload();
  const told = await site.expect(
    "hot/plant/a/hub/x%2F1%2B firing 9",
    "hot/plant/a/hub/<!channel> firing 9",
    "hot/plant/b/hub/y firing 9",
    "north/zigbee/hub/7 firing 60",
    "quiet/plant/c/old firing null",
    "mute/zigbee/hub/7 firing null",
    "mute/zigbee/hub/8 firing null",
  );
  assert.match(told.find(({ by }) => by === "<!channel>")!.text, /of ‹!channel› on plant/);
  assert.equal(told.find(({ rule }) => rule === "quiet")!.since, "2020-09-13T12:26:40.000Z");
  const unfounded = site.broker.lines.filter((line) => line.includes("finds no reading"));
  assert.deepEqual(unfounded.map((line) => /rule=(\w+)/.exec(line)![1]), ["typo"]);

  assert.equal(await dismiss(site, { topic: "zigbee/hub", by: "7" }, "panel"), 403);
  assert.equal(await dismiss(site, { topic: "zigbee/none" }), 404);
  assert.equal(await dismiss(site, { topic: "zigbee/hub", by: "7" }), 200);
  await site.broker.kill();
  sql(site, "DELETE FROM plant WHERE _topic <> 'plant/a/hub'");
  Object.assign(rules, { again: rules.mute });
  await site.restart("kill");
  await site.expect(
    "north/zigbee/hub/7 resolved null",
    "mute/zigbee/hub/7 resolved null",
    "again/zigbee/hub/8 firing null",
  );

  const erase = async (path: string) =>
    assert.equal((await site.request(path, { method: "DELETE" })).status, 200);
  await erase("ingest/plant?site=b");
  await site.expect("hot/plant/b/hub/y resolved null");
  await site.publish(["plant/a/hub", { id: "x/1+", temp: 10 }]);
  await erase("ingest/plant?temp.lt=10");
  await site.expect("hot/plant/a/hub/<!channel> resolved null");
  await erase("data?topic=plant/c/%23");
  await site.expect("quiet/plant/c/old resolved null");
  await site.publish(["zigbee/hub", { dev: { id: 7 }, pos: { lat: 61 } }]);
  await site.expect(
    "north/zigbee/hub/7 firing 61",
    "mute/zigbee/hub/7 firing null",
    "again/zigbee/hub/7 firing null",
  );
});

Deno.test("K6 alerts reach only those who ask and may, and end when their block is removed", async () => {
  using all = new Receiver();
  using phone = new Receiver();
  const hot = { table: "plant", value: "temp", above: 8 };
  await using site = await AlertSite.start(
    { rules: { leak: LEAK, hot } },
    {
      edit(document, directory) {
        document.bridges = { all: all.webhook(["#"]), phone: phone.webhook(["$SYS/alerts/#"]) };
        document.ingest.routes.push({ filter: "#", table: "everything" });
        document.channels = { hot: { type: "append", filter: "$SYS/alerts/hot/#" } };
        const rule = (topic: string) => ({ topic, allow: ["read", "write"] });
        const acl = {
          roles: { plain: [rule("#")], alerted: [rule("$SYS/alerts/leak/#")] },
          users: { "*": ["plain"], guard: ["alerted"] },
          anonymous: ["plain"],
        };
        Deno.writeTextFileSync(`${directory}/acl.yaml`, YAML.stringify(acl));
        Deno.writeTextFileSync(`${directory}/users`, `guard:${cheapHash("x")}\n`, { mode: 0o600 });
        Object.assign(document.broker.mqtt, {
          acl_file: `${directory}/acl.yaml`,
          password_file: `${directory}/users`,
          allow_anonymous: true,
        });
      },
    },
  );
  const login = { userName: "guard", password: "x" };
  using guard = await Watcher.at(site.broker.port, "$SYS/alerts/leak/#", login);
  using forger = await WireClient.connected(site.broker.port, { clientId: "forger", ...login });
  await forger.publish({ topic: "$SYS/alerts/leak/x", payload: "{}", qos: 1, packetId: 1 });
  assert.equal((await forger.expect("puback")).reasonCode, 0x87);
  using stranger = await WireClient.connected(site.broker.port, { clientId: "stranger" });
  await stranger.subscribe({ subscriptions: [{ filter: "$SYS/alerts/#" }] });
  assert.deepEqual((await stranger.expect("suback")).reasonCodes, [0x87]);

  await site.publish(["zigbee/sink", WET], ["plant/a/kiln", { temp: 9 }]);
  await site.expect("leak/zigbee/sink firing true", "hot/plant/a/kiln firing 9");
  await guard.first("$SYS/alerts/leak/zigbee/sink");
  await site.publish(["last", "1"]);
  assert.equal((await all.upTo("last=1")).length, 3);
  assert.equal((await site.get("ingest/everything")).rows.length, 3);
  assert.equal(sql(site, "SELECT 1 FROM records WHERE channel = 'hot'").length, 1);
  const seenBy = async (user: string) =>
    (await site.get("alerts", user)).alerts.map(({ rule }: { rule: string }) => rule).sort();
  assert.deepEqual([await seenBy("operator"), await seenBy("panel")], [["hot", "leak"], ["leak"]]);

  await until("both alerts", () => phone.accepted.length === 2);
  delete site.document.alerts;
  delete site.document.channels;
  site.document.ingest.routes.splice(2, 1);
  await site.restart("stop");
  await until("both resolutions", () => {
    const ends = phone.accepted.filter(({ payload }) => payload.includes("rule was removed"));
    return new Set(ends.map(({ topic }) => topic)).size === 2;
  });
  await site.broker.stop();
  const checked = await runToEnd(["--check-storage", site.broker.database]);
  assert.equal(checked.code, 0, checked.stdout + checked.stderr);
});

Deno.test("K6 a rule that comes back after a start without alerts begins with the last readings", async () => {
  const alerts = { rules: { leak: LEAK } };
  await using site = await AlertSite.start(alerts);
  await site.publish(["zigbee/sink", { water_leak: false }]);
  const [told] = site.document.ingest.routes.splice(2, 1);
  delete site.document.alerts;
  await site.restart("stop");
  await site.publish(["zigbee/sink", WET]);
  await site.broker.stop();
  assert.deepEqual(sql(site, "SELECT 1 FROM latest_values WHERE channel = '$saguin/alerts'"), []);
  assert.deepEqual(site.broker.lines.filter((line) => line.includes("not configured")), []);
  site.document.ingest.routes.push(told);
  site.document.alerts = alerts;
  await site.restart("kill");
  await site.expect("leak/zigbee/sink firing true");
});

Deno.test("K1 a bridged reading that is older than the last changes nothing after a start", async () => {
  await using site = await AlertSite.start(
    { rules: { leak: LEAK } },
    { edit: ({ ingest }) => ingest.routes[1].received_at = "origin" },
  );
  await site.publish(["zigbee/sink", { water_leak: false }]);
  await site.restart("kill");
  const properties = { userProperties: GREETING };
  using bridge = await WireClient.connected(site.broker.port, { clientId: "north", properties });
  for (const topic of ["zigbee/sink", "zigbee/tub"]) {
    const payload = JSON.stringify(WET);
    const receivedMs = Date.now() - 3_600_000;
    const userProperties = headersOf(
      { id: crypto.randomUUID(), qos: 1, trail: "north", turn: undefined, receivedMs },
      retainedText(topic, payload),
    ) as [string, string][];
    await published(bridge, topic, payload, { properties: { userProperties } });
  }
  await site.expect("leak/zigbee/tub firing true");
});

Deno.test("a dismissal that storage refuses is not confirmed, and is stored later", async () => {
  await using site = await AlertSite.start({ rules: { leak: LEAK } });
  await site.publish(["zigbee/sink", WET]);
  await site.expect("leak/zigbee/sink firing true");
  sql(
    site,
    "CREATE TRIGGER no BEFORE INSERT ON latest_values BEGIN SELECT RAISE(ABORT, 'no'); END",
  );
  assert.equal(await dismiss(site, { topic: "zigbee/sink" }), 503);
  sql(site, "DROP TRIGGER no");
  await site.expect("leak/zigbee/sink resolved null");
});

Deno.test("beyond 1,000 firing alerts of a rule, one says how many more there are", async () => {
  await using site = await AlertSite.start({ rules: { leak: LEAK } });
  const topics = Array.from({ length: 1_002 }, (_, i) => `zigbee/${i}`);
  await site.publish(...topics.slice(0, 1_000).map((topic) => [topic, WET] as const));
  await site.expect(...topics.slice(0, 1_000).map((topic) => `leak/${topic} firing true`));
  await site.publish([topics[1_000], WET]);
  await site.expect("leak firing 1");
  await site.publish([topics[1_001], WET]);
  await site.expect("leak firing 2");
  await site.restart("kill");
  assert.match((await site.request("/metrics")).body, /^saguin_alerts_firing\S+ 1002$/m);
  await site.publish([topics[0], { water_leak: false }], [topics[1_000], { water_leak: false }]);
  await site.expect(
    "leak/zigbee/0 resolved false",
    "leak/zigbee/1001 firing true",
    "leak resolved 0",
  );
});
