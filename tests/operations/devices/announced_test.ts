/** What the list makes of announcements. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DeviceIndex } from "../../../src/operations/devices/announced/device_index.ts";
import { readDiscovery } from "../../../src/operations/devices/announced/home_assistant.ts";
import { joined } from "../../../src/operations/devices/announced/joining.ts";
import { descriptionIn } from "../../../src/operations/devices/announced/meaning.ts";
import { readTasmota } from "../../../src/operations/devices/announced/tasmota.ts";
import { readDeviceList } from "../../../src/operations/devices/announced/zigbee2mqtt.ts";
import { atOnce } from "../../../src/platform/async/steps.ts";
import { rounds } from "../../support/campaign.ts";
import { FirstHour } from "../../support/first_hour.ts";
import { InProcessServer, MINUTE, rulesOf, SECOND } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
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

Deno.test("Home Assistant's discovery", async (test) => {
  const rule = rulesOf(test);
  await using server = await InProcessServer.start({
    more: `values:
  - {topic: lab/own, field: t, unit: K, offset: 273}
  - {topic: lab/own, field: h, name: Damp}
devices:
  - {id: lab/own, name: Mine}\n`,
  });
  const line = async (name: string) => (await linesByName(server))[name];

  await rule("lists a device before its first message, and folds and drops values", async () => {
    await server.publish(
      sensor("tank", "level", "m", {
        val_tpl: "{{ (value_json.level | float / 100) | round(2) }}",
      }),
      sensor("tank", "rssi", "dBm", { ent_cat: "diagnostic" }),
      sensor("tank", "cell", "%", { ent_cat: "diagnostic", dev_cla: "battery" }),
      sensor("tank", "flow", "l", { val_tpl: "{{ value_json.flow * -1 }}" }),
      sensor("tank", "two", "W", { val_tpl: "{{ value_json.level * value_json.flow }}" }),
      entity("number", "tank", "limit"),
      entity("binary_sensor", "tank", "lid", { dev_cla: "door", pl_on: false, pl_off: true }),
    );
    assert.equal(await line("TANK"), "unknown");
    const state = { level: 250, rssi: -60, cell: 4, flow: 3, limit: 9, lid: false, heap: 1 };
    await server.publish(["lab/tank", state]);
    assert.equal(
      await line("TANK"),
      "ok lid=true/open level=2.5m flow=3 cell=4% [rssi=-60dBm] [heap=1]",
    );
    const [{ battery, low_battery, announced }] = await listed(server);
    assert.deepEqual([battery, low_battery, announced], [4, true, true]);
  });

  await rule("follows a change and a removal", async () => {
    await server.publish(sensor("gone", "t", "°C"), ["lab/gone", { t: 1 }]);
    assert.equal(await line("GONE"), "ok t=1°C");
    await server.publish(sensor("gone", "t", "°F"));
    assert.equal(await line("GONE"), "ok t=1°F");
    await server.publish(retained("homeassistant/sensor/gone/t/config", ""));
    assert.deepEqual([await line("GONE"), await line("gone")], [undefined, "ok t=1"]);
  });

  await rule("reads a whole device, also with a state below homeassistant/", async () => {
    await server.publish(
      retained("homeassistant/device/whole/config", {
        device: { identifiers: "whole", name: "Whole" },
        "~": "homeassistant/whole",
        state_topic: "~/state",
        components: {
          a: {
            p: "sensor",
            device_class: "power",
            unit_of_measurement: "W",
            val_tpl: "{{value_json.w}}",
          },
          b: { p: "light", schema: "json", name: "Lamp" },
          c: { p: "sensor" },
        },
      }),
      ["homeassistant/whole/state", { w: "nan", state: "ON" }],
      ["homeassistant/sensor/mirrored/state", "1"],
    );
    const lines = await linesByName(server);
    assert.equal(lines.Whole, "ok Power=null/invalid Lamp=true/on");
    assert.equal(lines.mirrored, undefined);
  });

  await rule("yields to what the user has described", async () => {
    await server.publish(
      sensor("own", "t", "°F", { val_tpl: "{{ value_json.t * 2 }}" }),
      sensor("own", "h", "%"),
      ["lab/own", { t: 20, h: 50 }],
    );
    assert.deepEqual([await line("Mine"), await line("OWN")], ["ok Damp=50% t=293K", undefined]);
  });

  await rule(
    "makes one line of a dead gateway, and judges a device by its own status",
    async () => {
      const behind = (name: string) =>
        sensor(name, "t", "°C", {
          avty: [{ t: "hub/link" }, { t: `lab/${name}/up`, pl_avail: "1", pl_not_avail: "0" }],
          avty_mode: "all",
        });
      await server.publish(behind("a"), behind("b"), ["lab/a", { t: 1 }], ["lab/b", { t: 2 }]);
      await server.publish(["hub/link", "offline"], ["lab/a/up", "1"], ["lab/b/up", "0"]);
      assert.deepEqual(await linesByName(server, "only=dead"), {
        B: "offline t=2°C",
        hub: "offline",
      });
    },
  );

  await rule(
    "takes a wildcard's newest topic, and none that would take other devices",
    async () => {
      await server.publish(
        sensor("tag", "t", "°C", { stat_t: "+/ble/AB" }),
        sensor("greedy", "t", "°C", { stat_t: "#" }),
        sensor("wide", "t", "°C", { stat_t: "+/fan" }),
        ["north/ble/AB", { t: 1 }],
        ["attic/fan", { t: 5 }],
      );
      server.time.passAtOnce(2 * SECOND);
      await server.publish(["south/ble/AB", { t: 2 }]);
      const { TAG, GREEDY, WIDE, fan } = await linesByName(server);
      assert.deepEqual([TAG, GREEDY, WIDE, fan], ["ok t=2°C", "unknown", "unknown", "ok t=5"]);
    },
  );

  await rule("gives a bridge's prefix to the topics of its announcements", async () => {
    const [topic, payload] = sensor("far", "t", "°C");
    await server.publish(
      retained(`sites/x/${topic}`, payload),
      ["sites/x/lab/far", { t: 1 }],
      ["lab/far", { t: 2 }],
    );
    assert.deepEqual([await line("FAR"), await line("far")], ["ok t=1°C", "ok t=2"]);
  });

  await rule("hides no Will and no leak that it does not mention", async () => {
    await server.publish(
      sensor("will", "t", "°C", { stat_t: "will/t", exp_aft: 86_400 }),
      entity("binary_sensor", "link", "up", {
        ...{ stat_t: "link/status", val_tpl: undefined, dev_cla: "connectivity" },
        ...{ pl_on: "online", pl_off: "offline" },
      }),
      entity("number", "thief", "smoke", { stat_t: "loft/detector" }),
      ["will/t", { t: 1 }],
      ["will/status", "offline"],
      ["link/status", "offline"],
      ["loft/detector", { smoke: true }],
    );
    const { WILL, LINK, THIEF } = await linesByName(server);
    assert.deepEqual([WILL, LINK, THIEF], ["offline t=1°C", "offline", "ok smoke=true"]);
    await server.publish(["loft/detector", { smoke: false }]);
  });

  await rule(
    "gives a lock's codes their words, and takes a storage battery for no low one",
    async () => {
      await server.publish(
        entity("lock", "gate", "value", { state_locked: 255, state_unlocked: 0 }),
        sensor("roof2", "soc", "%", { dev_cla: "battery" }),
        sensor("roof2", "power", "W"),
        ["lab/gate", { value: 255 }],
        ["lab/roof2", { soc: 5, power: 1 }],
      );
      assert.equal(await line("GATE"), "ok value=locked");
      assert.deepEqual(Object.keys(await linesByName(server, "only=low_battery")), ["TANK"]);
    },
  );

  await rule("flags a leak but not rain, and a silence by expire_after", async () => {
    const wet = { dev_cla: "moisture", pl_on: 1, pl_off: 0 };
    await server.publish(
      entity("binary_sensor", "roof", "rain", wet),
      entity("binary_sensor", "sink", "x", wet),
      sensor("radio", "t", "°C", { exp_aft: 900 }),
      ["lab/roof", { rain: 1 }],
      ["lab/sink", { x: 1 }],
      ["lab/radio", { t: 1 }],
    );
    const rows = await listed(server);
    assert.deepEqual(rows.filter(({ values }) => values[0]?.hazard).map((it) => it.name), ["SINK"]);
    assert.equal(await line("RADIO"), "ok t=1°C");
    server.time.passAtOnce(16 * MINUTE);
    assert.equal(await line("RADIO"), "silent t=1°C");
  });
});

Deno.test("Zigbee2MQTT and Tasmota", async (test) => {
  const rule = rulesOf(test);
  await using server = await InProcessServer.start();
  using listener = await WireClient.connected(server.port, { clientId: "listener" });
  await listener.subscribe({
    packetId: 1,
    subscriptions: [{ filter: "homeassistant/status" }, { filter: "end" }],
  });
  await listener.expect("suback");
  const long = numeric("x", "W", { description: "long ".repeat(5_000) });
  await server.publish(
    zigbeeList({
      "hall/door": [binary("contact", false), BATTERY, numeric("delay", "s", { access: 7 })],
      plug: [numeric("power", "W"), long],
    }),
    sensor("z", "power", "W", {
      name: null,
      stat_t: "zigbee2mqtt/plug",
      dev: { ids: "zigbee2mqtt_0x2" },
    }),
    ["zigbee2mqtt/hall/door", { contact: false, battery: 80, delay: 5 }],
    ["zigbee2mqtt/plug", { power: 7 }],
    retained("zigbee2mqtt/plug/availability", { state: "offline" }),
    ...tasmota("t1", "0200000000A1", { ENERGY: { Total: 0, Power: 0 } }, { dn: "Kettle", rl: [1] }),
    ...tasmota("shed", "0200000000A2", { AM2301: { Temperature: 0 }, TempUnit: "F" }, { dslp: 1 }),
    ...tasmota("meter", "0200000000A3", { SML: { Power: 0 } }),
    ["tele/t1/SENSOR", { ENERGY: { Total: 8, Power: 79 } }],
    ["tele/t1/STATE", { POWER: "ON" }],
    ["tele/shed/SENSOR", { AM2301: { Temperature: 41 } }],
    retained("tele/shed/LWT", "Offline"),
    ["tele/meter/SENSOR", { SML: { Power: 1.5 } }],
    retained("tele/meter/LWT", "Offline"),
  );

  await rule("give one line for each device, also in two conventions", async () => {
    assert.deepEqual(await linesByName(server), {
      "hall/door": "ok Contact=true/open Battery=80%",
      plug: "offline Power=7W",
      Kettle: "ok Power=79W Relay=true/on Total=8kWh",
      shed: "ok Temperature=41°F",
      meter: "offline Power=1.5",
    });
  });

  await rule("a relay shows its answer to a command before its next report", async () => {
    server.time.passAtOnce(2 * SECOND);
    await server.publish(["stat/t1/RESULT", { POWER: "OFF" }], ["stat/t1/POWER", "OFF"]);
    assert.match((await linesByName(server)).Kettle, /^ok Power=79W Relay=false\/off Total=8kWh$/);
  });

  await rule("a disabled device is not listed", async () => {
    const list = [{ ieee_address: "0x9", friendly_name: "retired", disabled: true }];
    await server.publish(
      retained("z3/bridge/devices", list),
      retained("z3/retired/availability", "offline"),
    );
    assert.deepEqual(await linesByName(server, "filter=retired"), {});
  });

  await rule("the broker publishes nothing", async () => {
    await server.publish(["end", "1"]);
    assert.equal((await listener.expect("publish")).topic, "end");
  });

  await rule("a restart keeps the names, and a broken announcement costs no other", async () => {
    const deep = `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`;
    const [topic, list] = zigbeeList({ first: [], last: [] });
    const [first, last] = (list as object[]).map((each) => JSON.stringify(each));
    await server.publish(
      retained("homeassistant/sensor/deep/config", deep),
      retained("homeassistant/sensor/cut/config", '{"name": "'),
      ...tasmota("meter", "0200000000A3", { ["k".repeat(200_000)]: { ...Array(1_000).fill(1) } }),
      sensor("huge", "t", "°C", { more: "x".repeat(300_000) }),
      retained(`z2/${topic}`, `[${first},${deep},{"ieee_address": 1,,},${last}]`),
    );
    await server.restart();
    assert.deepEqual(Object.keys(await linesByName(server)).sort(), [
      ...["Kettle", "first", "hall/door", "last", "meter", "plug", "shed"],
    ]);
  });
});

Deno.test("no announcement makes a reader throw", () => {
  const keys =
    `name stat_t val_tpl dev ids cns via_device avty t avty_t pl_on pl_off exp_aft en ~ cmps p
    dev_cla unit_of_meas schema curr_temp_t mac ft tp rl fn dn state sn TempUnit ieee_address friendly_name
    definition exposes features type property access value_on value_off endpoint label toString`
      .split(/\s+/);
  const words = [
    "a/b",
    "~/x",
    "sensor",
    "binary",
    "numeric",
    "light",
    "{{value|float/3}}",
    "%topic%",
    "#",
    "\ud800",
  ];
  const { object } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4 },
      fc.constantFrom(null, true, 0, 1, 7, "", ...words),
      fc.array(tie("value"), { maxLength: 3 }),
      tie("object"),
    ),
    object: fc.dictionary(fc.constantFrom(...keys), tie("value"), { maxKeys: 14, size: "max" }),
  }));
  const platforms = ["sensor", "binary_sensor", "light", "climate", "device"];
  const usual = {
    stat_t: "a",
    mac: "1",
    t: "a",
    ft: "%prefix%/",
    tp: ["c", "s", "t"],
    ieee_address: "0x1",
    friendly_name: "a",
  };
  fc.assert(
    fc.property(object, object, (one, other) => {
      const [first, second] = JSON.parse(JSON.stringify([{ ...usual, ...one }, other]));
      const exposes = [
        { type: "binary", property: "p", access: 1, ...second },
        { features: [second] },
      ];
      const list = new TextEncoder().encode(
        JSON.stringify([{ ...first, definition: { exposes } }]),
      );
      const all = [
        ...platforms.flatMap((platform) => [...readDiscovery(first, platform, "")]),
        ...atOnce(readDeviceList(list, "z")),
        ...[readTasmota(first, { sn: second }, "") ?? []].flat(),
      ];
      for (const { values } of atOnce(DeviceIndex.of(atOnce(joined(all)))).devices) {
        for (const value of values) assert.ok(descriptionIn(value).name!.length <= 200);
      }
    }),
    { seed: 20270105, numRuns: rounds(150, 400) },
  );
});

Deno.test("a login needs the rights to the announcement and to the value", async () => {
  await using hour = new FirstHour();
  const anna = { userName: "anna", password: "secret" };
  const deny = (...topics: string[]) =>
    hour.write(
      "acl.yaml",
      JSON.stringify({
        roles: {
          own: [
            { topic: "#", allow: ["read", "write"] },
            ...topics.map((topic) => ({ topic, deny: ["read"] })),
          ],
        },
        users: { anna: ["own"] },
      }),
    );
  deny("homeassistant/+/b/#", "lab/c");
  hour.write("saguin.yaml", "broker: {mqtt: {acl_file: acl.yaml}}\n");
  await hour.start("-c saguin.yaml", { SAGUIN_USER: "anna", SAGUIN_PASSWORD: "secret" });
  for (const name of ["a", "b", "c"]) {
    const [topic, payload] = sensor(name, "t", "°C");
    await hour.publish(anna, topic, JSON.stringify(payload), true);
    await hour.publish(anna, `lab/${name}`, '{"t": 1}');
  }
  const lines = async () => {
    const { rows } = JSON.parse((await hour.ask(anna, "/v1/operations/devices")).slice(4));
    return rows.map((row) => `${row.name} ${lineText(row)}`).join();
  };
  assert.equal(await lines(), "A ok t=1°C,lab/b ok t=1");
  deny("homeassistant/#");
  await hour.reload();
  await until(
    "the new rights",
    async () => await lines() === "lab/a ok t=1,lab/b ok t=1,lab/c ok t=1",
  );
  assert.match(await hour.ask(anna, "/v1/operations/devices/history"), /^40[34]/);
});

Deno.test("after a restart the list needs no announcement in the tree, and Topics has them", async () => {
  await using server = await InProcessServer.start();
  await server.publish(sensor("a", "t", "°C"), retained("lab/a", { t: 1 }));
  await server.restart();
  assert.deepEqual(await linesByName(server), { A: "ok t=1°C" });
  await until("the topics", async () => (await server.answer("topics")).total === 2);
});

Deno.test("a long list is read from an append channel", async () => {
  await using server = await InProcessServer.start({
    more: "channels: {log: {type: append, filter: zigbee2mqtt/#}}\n",
  });
  await server.publish(zigbeeList({ plug: [numeric("power", "W", { more: "x".repeat(20_000) })] }));
  await server.publish(["zigbee2mqtt/plug", { power: 1 }]);
  assert.deepEqual(await linesByName(server), { plug: "ok Power=1W" });
});
