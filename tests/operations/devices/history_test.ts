/** Keep history: its offer, and what follows from saving that. */
import assert from "node:assert/strict";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { InProcessServer, MINUTE, rulesOf, type Sent } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { PageRequests } from "../saved/page_requests.ts";
import {
  BATTERY,
  binary,
  entity,
  linesByName,
  lineText,
  listed,
  numeric,
  retained,
  sensor,
  tasmota,
  zigbeeList,
} from "./announcing.ts";

class Site {
  readonly page: PageRequests;

  constructor(readonly server: InProcessServer) {
    this.page = new PageRequests(server.operationsPort);
  }

  async offer(query = {}) {
    await listed(this.server);
    return await this.page.get("devices/history", query);
  }

  /** Saves the offer with all of its alerts, and returns it. */
  async keep(query = {}) {
    const offer = await this.offer(query);
    const changes = [offer, ...offer.alerts].flatMap((each) => each.changes);
    // The check of retention goes by the machine's clock, which is ahead of the broker's.
    await this.page.change("several", { changes, retained: true, delete_rows: true });
    await this.server.rulesHaveRead();
    return offer;
  }

  async unsaved(): Promise<string[]> {
    return (await listed(this.server)).flatMap(({ name, saved }) => saved === false ? name : [])
      .sort();
  }

  /** Returns the texts of the alerts once the rule on dead devices has waited. */
  async alerts(): Promise<string[]> {
    this.server.time.passAtOnce(3 * MINUTE);
    return (await this.server.answer("alerts")).alerts.map(({ text }) => text).sort();
  }
}

const start = (more = "") => InProcessServer.start({ editsFile: "edits.yaml", more });
const namesIn = (omissions) =>
  omissions.flatMap(({ devices }) => devices.map(({ name }) => name)).sort();

const WET = { dev_cla: "moisture", val_tpl: undefined };

const HOUSE: Sent[] = [
  zigbeeList({
    sink: [binary("water_leak"), BATTERY],
    bath: [binary("water_leak"), BATTERY],
    door: [binary("contact", false), numeric("battery", "V")],
  }),
  ...tasmota("t1", "0200000000A1", { ENERGY: { Power: 0 } }, { dn: "Kettle" }),
  ...tasmota("t2", "0200000000A2", { ENERGY: { Power: 0 } }),
  ...tasmota("shed", "0200000000A3", { DS: { Temperature: 0 }, TempUnit: "C" }, { dslp: 1 }),
  sensor("freezer", "t", "°C", { val_tpl: "{{ value_json.t / 60 }}" }),
  sensor("radio", "ok", "%", { dev_cla: "battery", val_tpl: "{{ value_json.ok * 99 + 1 }}" }),
  sensor("solar", "charge", "%", { dev_cla: "battery" }),
  sensor("solar", "power", "W"),
  entity("binary_sensor", "w1", "wet", { ...WET, stat_t: "node/w1/state" }),
  entity("binary_sensor", "w2", "wet", { ...WET, stat_t: "node/w2/state" }),
];

const HEALTHY: Sent[] = [
  ...["sink", "bath"].map((
    name,
  ): Sent => [`zigbee2mqtt/${name}`, { water_leak: false, battery: 90 }]),
  ["zigbee2mqtt/door", { contact: false, battery: 3 }],
  ...["t1", "t2"].map((name) => retained(`tele/${name}/LWT`, "Online")),
  ["tele/t1/SENSOR", { ENERGY: { Power: 5 } }],
  retained("tele/shed/LWT", "Offline"),
  retained("lab/freezer", { t: -1_200 }),
  ["lab/radio", { ok: 1 }],
  ["lab/solar", { charge: 5, power: 0 }],
  ["node/w1/state", "OFF"],
  retained("diy/sauna/status", "online"),
  ["diy/sauna/temp", "19"],
];

Deno.test("the history of a house", async (test) => {
  const rule = rulesOf(test);
  await using server = await start();
  const site = new Site(server);
  await server.publish(...HOUSE, ...HEALTHY);

  await rule("the offer names whose death it cannot see, and saves nothing itself", async () => {
    const { alerts, bytes, chosen, unsaved } = await site.offer();
    assert.deepEqual([chosen, unsaved, bytes > 0], [12, 12, true]);
    assert.deepEqual(alerts.map(({ kind }) => kind), ["dead", "battery", "moisture"]);
    const [dead, battery] = alerts;
    assert.deepEqual(namesIn([dead]), ["Kettle", "sauna", "t2"]);
    const zigbee = dead.unwatched.filter(({ reason }) => /availability\.enabled/.test(reason));
    assert.deepEqual(namesIn(zigbee), ["bath", "door", "sink"]);
    assert.deepEqual(
      [namesIn([battery]), namesIn(battery.unwatched)],
      [["RADIO", "bath", "sink"], ["SOLAR", "door"]],
    );
    assert.equal((await site.unsaved()).length, 12);
  });

  await rule("one device is saved alone, and the others then share its table", async () => {
    const { tables } = await site.keep({ filter: "sink" });
    assert.deepEqual(tables.map(({ table, filters }) => [table, filters]), [["zigbee2mqtt", [
      "zigbee2mqtt/sink",
    ]]]);
    assert.ok(!(await site.unsaved()).includes("sink"));
    const all = await site.keep();
    assert.deepEqual(all.tables.filter(({ is_new }) => !is_new).map(({ table }) => table), [
      "zigbee2mqtt",
    ]);
    assert.deepEqual(all.tables.find(({ is_new }) => !is_new).filters, ["zigbee2mqtt/+"]);
    assert.deepEqual(await site.unsaved(), []);
    const again = await site.offer();
    assert.deepEqual([again, ...again.alerts].flatMap(({ changes }) => changes), []);
  });

  await rule("a healthy house raises no alert, nor does a lamp that comes later", async () => {
    await server.publish(...HEALTHY, ["node/lamp/state", "ON"]);
    assert.deepEqual(await site.alerts(), []);
    await until("the rollup", () => {
      server.time.passAtOnce(MINUTE);
      return server.sql("SELECT max(t_max) FROM lab_hourly")[0] === -1_200;
    });
  });

  await rule("a later announcement changes neither the file nor a saved value", async () => {
    const file = () => Deno.readTextFileSync(`${server.place.directory}/edits.yaml`);
    const before = file();
    await server.publish(
      sensor("freezer", "t", "K", {
        val_tpl: "{{ value_json.t - 30 }}",
        dev: { ids: "x", name: "Oven" },
      }),
      entity("binary_sensor", "w1", "wet", {
        ...WET,
        stat_t: "node/w1/state",
        pl_on: "OFF",
        pl_off: "ON",
      }),
    );
    const { FREEZER, W1, Oven } = await linesByName(server);
    assert.deepEqual([FREEZER, W1, Oven], ["ok t=-20°C", "ok wet=false/dry", undefined]);
    assert.equal(file(), before);
  });

  await rule("each trouble raises its alert, with the device's name", async () => {
    await server.publish(
      ["zigbee2mqtt/bath", { water_leak: true, battery: 9 }],
      ["lab/radio", { ok: 0 }],
      ["node/w2/state", "ON"],
      retained("tele/t1/LWT", "Offline"),
      retained("diy/sauna/status", "offline"),
    );
    assert.deepEqual(await site.alerts(), [
      'Dead device: Kettle (tele/t1/LWT) is "Offline", and has been for 2m.',
      'Dead device: diy/sauna/status is "offline", and has been for 2m.',
      "Leak: Water leak of zigbee2mqtt/bath is wet.",
      "Leak: wet of node/w2/state is wet.",
      "Low battery: Battery of zigbee2mqtt/bath is 9 %, below 10 %.",
      "Low battery: ok of lab/radio is 1 %, below 10 %.",
    ]);
  });

  await rule("a removed table comes back with its rows, also after a restart", async () => {
    for (const restarts of [false, true]) {
      const { tables, rules } = await site.page.get("edits");
      await site.page.change("several", {
        changes: [
          ...rules.filter(({ rule }) => rule.table === "lab").map(({ name }) => ({
            change: "remove-rule",
            name,
          })),
          ...tables.find(({ table }) => table === "lab").filters
            .map((filter) => ({ change: "remove-route", table: "lab", filter })),
        ],
      });
      if (restarts) await server.restart();
      assert.ok((await site.unsaved()).includes("FREEZER"));
      const rows = server.sql("SELECT count(*) FROM lab");
      const back = (await site.keep()).tables.filter(({ table }) => table.startsWith("lab"));
      assert.deepEqual(back.map(({ table, is_new }) => [table, is_new]), [["lab", false]]);
      assert.deepEqual(server.sql("SELECT count(*) FROM lab"), rows);
    }
  });
});

Deno.test("on a site with its own file, its tables, values and rules stay in use", async () => {
  await using server = await start(`ingest:
  routes:
    - {filter: zigbee2mqtt/+, table: zigbee}
    - {filter: lab/+, table: lab, columns: {power: REAL}}
values:
  - {topic: lab/+, field: t, unit: K}
alerts:
  rules:
    leak: {table: zigbee, value: water_leak, equals: true}\n`);
  const site = new Site(server);
  await server.publish(...HOUSE, ...HEALTHY);
  const { tables, changes, alerts } = await site.keep();
  assert.deepEqual(tables.map(({ table }) => table).filter((name) => /^(lab|zigbee)/.test(name)), [
    "lab2",
  ]);
  assert.ok(!changes.some(({ value }) => value?.field === "t"));
  assert.equal(alerts.find(({ kind }) => kind === "moisture").watched_already, 2);
  await server.publish(...HEALTHY, ["zigbee2mqtt/sink", { water_leak: false, battery: 2 }]);
  assert.deepEqual(await site.alerts(), [
    "Low battery: Battery of zigbee2mqtt/sink is 2 %, below 10 %.",
  ]);
});

Deno.test("odd devices", async (test) => {
  const rule = rulesOf(test);
  await using server = await start();
  const site = new Site(server);

  await rule("more than 32 values take further tables", async () => {
    const fields = Array.from({ length: 70 }, (_, i) => `v${i}`);
    await server.publish(...fields.map((field) => sensor("wide", field, "W")));
    const { tables } = await site.keep();
    assert.deepEqual(tables.map(({ columns }) => columns.length), [32, 32, 6]);
    await server.publish(["lab/wide", Object.fromEntries(fields.map((field) => [field, 1]))]);
    await until("a column for each value", async () => {
      const [{ values }] = await listed(server, "id=announced/wide");
      return values.length === 70 && values.every(({ column }) => column);
    });
  });

  await rule("what cannot be saved is named, and any text stays text", async () => {
    const odd = (field: string, keys: object) => sensor("odd", field, "${env:HOME}", keys);
    await server.publish(
      odd("hash", { stat_t: "lab/#" }),
      odd("system", { stat_t: "$SYS/broker/uptime" }),
      odd("quote", { val_tpl: `{{ value_json['a"b'] }}` }),
      odd("doc", { name: "a: b\n#c *d", dev: { ids: "odd", name: "=1+1\u0000 <b>" } }),
      odd("again", { val_tpl: "{{ value_json.doc * 2 }}", ent_cat: undefined }),
      odd("guard", { val_tpl: "{% if 0 < value_json.g < 9 %}{{ value_json.g }}{% endif %}" }),
      odd("order", {}),
    );
    const { left_out, changes } = await site.keep();
    assert.equal(left_out.flatMap(({ devices }) => devices[0].values).length, 5);
    assert.ok(!/"(filter|topic)s?":\[?"[^"]*[#$]/.test(JSON.stringify(changes)));
    await server.restart();
    const { values } = await site.page.get("edits");
    assert.equal(values.find(({ field }) => field === "order").unit, "${env:HOME}");
  });

  await rule("several changes are made together or not at all", async () => {
    const before = await site.page.get("edits");
    const value = { change: "set-value", value: { topic: "a", unit: "V" } };
    const bad = { change: "add-rule", name: "r", rule: { table: "none", value: "a", above: 1 } };
    await assert.rejects(site.page.change("several", { changes: [value, bad] }), /400 .*no table/);
    await assert.rejects(site.page.change("several", { changes: [{ change: "put-back" }] }), /400/);
    assert.deepEqual(await site.page.get("edits"), before);
  });

  await rule("an offer that the file cannot hold says so", async () => {
    const exposes = Array.from(
      { length: 30 },
      (_, i) => numeric(`n${i}`, "W", { label: "x".repeat(190) + i }),
    );
    await server.publish(
      zigbeeList(Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`d${i}`, exposes]))),
    );
    assert.match((await site.offer()).refusal, /holds 256 KiB/);
    assert.equal((await site.offer({ filter: "d39" })).refusal, null);
  });
});

Deno.test("main values that are not read are named as left out", async (test) => {
  const rule = rulesOf(test);
  await using server = await start();
  const site = new Site(server);
  const leftOut = async (query = {}) =>
    (await site.offer(query)).left_out.flatMap(({ devices }) => devices)
      .map(({ name, values }) => `${name}: ${values.join(", ")}`).sort();
  const SUM = { val_tpl: "{{ value_json.a + value_json.b }}" };

  await rule("those whose template reads several fields or the clock", async () => {
    await server.publish(
      sensor("meter", "a", "W"),
      sensor("meter", "sum", "W", SUM),
      sensor("meter", "age", "s", { val_tpl: "{{ now() - value_json.at }}" }),
      sensor("meter", "load", "%", { ...SUM, ent_cat: "diagnostic" }),
      sensor("meter", "cell", "%", { ...SUM, ent_cat: "diagnostic", dev_cla: "battery" }),
      entity("switch", "meter", "mode", { ...SUM, ent_cat: "config" }),
      entity("button", "meter", "reset", SUM),
    );
    assert.deepEqual(await leftOut(), ["METER: age, cell, sum"]);
  });

  await rule("also of a device that has no other value, and so no line of its own", async () => {
    await server.publish(
      sensor("heard", "sum", "W", SUM),
      ["lab/heard", { a: 1, b: 2 }],
      sensor("unheard", "sum", "W", SUM),
      sensor("nameless", "sum", "W", { ...SUM, dev: undefined }),
    );
    const lines = await linesByName(server);
    assert.deepEqual(lines, { METER: "unknown", heard: "ok a=1 b=2" });
    const all = ["METER: age, cell, sum", "UNHEARD: sum", "heard: sum", "lab/nameless: sum"];
    assert.deepEqual(await leftOut(), all);
    assert.deepEqual(await leftOut({ filter: "meter" }), all.slice(0, 1));
  });

  await rule("those beyond 500 are counted, in each convention", async () => {
    const fields = (count: number) => Array.from({ length: count }, (_, i) => `v${i}`);
    const component = (field: string) => ({ p: "sensor", val_tpl: `{{ value_json.${field} }}` });
    await server.publish(
      ...fields(501).map((field) => sensor("wide1", field, "W")),
      retained("homeassistant/device/wide2/config", {
        dev: { ids: "wide2", name: "WIDE2" },
        stat_t: "lab/wide2",
        cmps: Object.fromEntries(fields(502).map((field) => [field, component(field)])),
      }),
      ...tasmota("WIDE3", "0200000000A1", { ADC: { A: Array(503).fill(1) } }),
      zigbeeList({ WIDE4: fields(504).map((field) => numeric(field)) }),
    );
    assert.deepEqual(
      await leftOut({ filter: "wide" }),
      [1, 2, 3, 4].map((n) => `WIDE${n}: about ${n} more`),
    );
  });
});

Deno.test("a rule on a wrong field is told after a week of rows, and one on a rare value is not", async () => {
  await using server = await start();
  const site = new Site(server);
  await server.publish(
    zigbeeList({ sink: [binary("water_leak"), BATTERY] }),
    sensor("typo", "batery", "%", { dev_cla: "battery" }),
    entity("binary_sensor", "pump", "wett", { dev_cla: "moisture" }),
    sensor("button", "cell", "%", { dev_cla: "battery" }),
  );
  await site.keep();
  const { rules } = await site.page.get("edits");
  const unmatched = async () =>
    (await server.problems("rule_unmatched"))
      .map((text) => rules.find(({ name }) => text.includes(` ${name} `)).rule.topic).sort();
  for (let day = 0; day <= 7; day++) {
    assert.deepEqual(await unmatched(), []);
    await server.publish(
      ["lab/typo", { battery: 90 }],
      ["lab/pump", { wet: "OFF" }],
      // A leak sensor may say nothing of water until it first gets wet.
      ["zigbee2mqtt/sink", { linkquality: 80, ...day === 6 && { battery: 90 } }],
    );
    if (day % 7 === 0) await server.publish(...Array(10).fill(["lab/button", { action: "on" }]));
    server.time.passAtOnce(24 * 60 * MINUTE);
  }
  assert.deepEqual(await unmatched(), ["lab/pump", "lab/typo"]);
  await server.publish(["lab/typo", { batery: 90 }]);
  assert.deepEqual(await unmatched(), ["lab/pump"]);
});

Deno.test("a rule for all devices of a kind replaces that of the first, and rows are not doubled", async () => {
  await using server = await start();
  const site = new Site(server);
  const exposes = [binary("water_leak")];
  await server.publish(zigbeeList({ sink: exposes, bath: exposes, cellar: exposes }));
  await site.keep({ filter: "sink" });
  await site.keep();
  const { rules } = await site.page.get("edits");
  assert.deepEqual(rules.map(({ rule }) => rule.topic), ["zigbee2mqtt/+"]);
  await server.publish(["zigbee2mqtt/sink", { water_leak: true }]);
  assert.equal((await site.alerts()).length, 1);
  assert.deepEqual(server.sql("SELECT count(*) FROM zigbee2mqtt"), [1]);
});

Deno.test("devices as they really come", async (test) => {
  const rule = rulesOf(test);
  await using server = await start();
  const site = new Site(server);
  const word = (name: string) => ({ type: "enum", name, property: name, access: 1 });
  const exposes = [numeric("temperature", "°C")];
  const others = {
    sink: [binary("water_leak")],
    tuya: [word("smoke_state"), word("battery_level")],
  };

  await rule(
    "a rule that waits for a rare report is no problem, and each bad word fires",
    async () => {
      await server.publish(
        zigbeeList({ old: exposes, ...others }),
        entity("binary_sensor", "stove", "gas", {
          dev_cla: "gas",
          val_tpl: '{%if value in ["mild","heavy"]%}ON{%else%}OFF{%endif%}',
        }),
        entity("binary_sensor", "plant", "water_leak", {
          name: "Plant room",
          pl_on: true,
          pl_off: false,
        }),
        entity("binary_sensor", "python", "wet", { ...WET, pl_on: true, pl_off: false }),
        sensor("cell", "level", "%", { dev_cla: "battery" }),
        ["lab/cell", { level: "nan" }],
        sensor("deep", "t", "°C", { stat_t: "a/".repeat(300) + "b" }),
        sensor("brace", "t", "°C", { stat_t: "a/{b}" }),
        sensor("blank", "t", "°C", { avty_t: "lab/blank/up", pl_not_avail: "", exp_aft: 90_000.5 }),
      );
      await site.keep();
      await server.publish(["zigbee2mqtt/old", { temperature: 1 }]);
      assert.deepEqual(await server.problems("rule_unmatched"), []);
      await server.publish(
        ["lab/stove", "heavy"],
        ["lab/cell", { level: 3 }],
        ["lab/python", "True"],
        ["lab/plant", { water_leak: true }],
        ["zigbee2mqtt/tuya", { smoke_state: "alarm", battery_level: "low" }],
      );
      const titles = (await site.alerts()).map((text) => text.split(":")[0]);
      assert.deepEqual(titles, ["Gas", "Leak", "Leak", "Low battery", "Low battery", "Smoke"]);
    },
  );

  await rule("a renamed device is not saved, and takes its new name when it is", async () => {
    server.time.passAtOnce(MINUTE);
    await server.publish(zigbeeList({ new: exposes, ...others }), ["zigbee2mqtt/new", {
      temperature: 2,
    }]);
    assert.deepEqual(await site.unsaved(), ["old"]);
    await site.keep();
    const lines = await linesByName(server);
    assert.deepEqual([lines.old, lines.new], [undefined, "ok Temperature=2°C"]);
  });

  await rule("a name that is used again belongs to its new device", async () => {
    await server.publish(zigbeeList({ garage: exposes, ...others, new: exposes }));
    server.time.passAtOnce(MINUTE);
    await server.publish(
      ["zigbee2mqtt/garage", { temperature: 8 }],
      ["zigbee2mqtt/new", {
        temperature: -19,
      }],
    );
    await site.keep();
    const lines = await linesByName(server);
    assert.deepEqual([lines.garage, lines.new], ["ok Temperature=8°C", "ok Temperature=-19°C"]);
  });
});

Deno.test("a device that comes under a rule's wildcard with its route gets no second rule", async () => {
  await using server = await start();
  const site = new Site(server);
  const exposes = [binary("water_leak")];
  const first = { group: [numeric("x")], sink: exposes, bath: exposes };
  await server.publish(zigbeeList(first));
  await site.page.change("set-device", {
    device: { id: "announced/zigbee2mqtt_0x1", hidden: true },
  });
  assert.equal((await site.keep()).tables[0].filters.length, 2);
  await server.publish(zigbeeList({ ...first, cellar: exposes }));
  await site.keep();
  await server.publish(["zigbee2mqtt/cellar", { water_leak: true }]);
  assert.equal((await site.alerts()).length, 1);
});

Deno.test("the offer advises no alert on silence that a plot would refuse", async () => {
  await using server = await start();
  await server.publish(
    ["zigbee2mqtt/hall", { temperature: 21 }],
    ["attic/window", { temperature: 9, linkquality: 40 }],
    ["barn/probe", { temperature: 4 }],
  );
  const [{ unwatched }] = (await new Site(server).offer()).alerts;
  const told = (advice: RegExp) =>
    unwatched.filter(({ reason }) => advice.test(reason))
      .flatMap(({ devices }) => devices.map(({ id }) => id)).sort();
  assert.deepEqual(told(/availability\.enabled/), ["attic/window", "zigbee2mqtt/hall"]);
  assert.deepEqual(told(/alert on silence/), ["barn/probe"]);
});

Deno.test("a login with scopes gets no offer, and one for a table alone sees no announcement", async () => {
  await using server = new InProcessServer({
    editsFile: "edits.yaml",
    more: "ingest: {routes: ['lab/+:lab']}\n",
  });
  const scopes = { table: "/v1/operations/ingest/lab", reader: "/v1/operations" };
  for (const [name, scope] of Object.entries(scopes)) {
    const line = `${name}:${cheapHash("secret")}:${scope}\n`;
    Deno.writeTextFileSync(`${server.place.directory}/operators`, line, { append: true });
  }
  await server.start();
  await server.publish(sensor("tank", "t", "°C"), ["lab/tank", { t: 1 }]);
  assert.deepEqual(await linesByName(server), { TANK: "ok t=1°C" });
  const { rows } = JSON.parse((await server.request("devices", "GET", "table")).body);
  assert.deepEqual(rows.map((row) => [row.name, lineText(row), row.saved]), [[
    "tank",
    "ok t=1",
    null,
  ]]);
  for (const name of Object.keys(scopes)) {
    assert.equal((await server.request("devices/history", "GET", name)).status, 403);
  }
});
