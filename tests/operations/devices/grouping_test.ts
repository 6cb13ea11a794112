/** Which topics are one device. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { groupTopics } from "../../../src/operations/devices/grouping.ts";
import { seemsOfDevice } from "../../../src/operations/devices/levels.ts";
import { fieldsOf, traitsOf } from "../../../src/operations/devices/message.ts";
import { shortNames } from "../../../src/operations/devices/names.ts";
import { atOnce } from "../../../src/platform/async/steps.ts";
import { documentOf } from "../../../src/storage/tables/document.ts";

function traits(topic: string, payload: unknown) {
  const text = typeof payload === "string" ? payload : JSON.stringify(payload);
  return traitsOf(topic, documentOf(new TextEncoder().encode(text)).parsed);
}

function linesOf(messages: Record<string, unknown>, bridges: string[] = []): string[] {
  const topics = Object.entries(messages).map(([topic, sent]) => [topic, traits(topic, sent)]);
  return [...new Set(atOnce(groupTopics(topics, new Set(bridges))).values())].sort();
}

const each = (count: number, make: (i: number) => object) =>
  Object.assign({}, ...Array.from({ length: count }, (_, i) => make(i)));

const SITES: [name: string, messages: Record<string, unknown>, lines: string[]][] = [
  ["Tasmota's stat counts as tele, also before its status is known", {
    "tele/pump/LWT": "Online",
    "tele/pump/SENSOR": { ENERGY: { Power: 5 } },
    "stat/pump/POWER": "ON",
    "stat/fan/POWER": "ON",
    "tele/fan/STATE": { Heap: 1 },
  }, ["tele/fan", "tele/pump"]],
  ["a Zigbee device has its availability, and a name may have slashes", {
    "zigbee2mqtt/bridge/state": { state: "online" },
    "zigbee2mqtt/door": { contact: true },
    "zigbee2mqtt/door/availability": { state: "online" },
    "zigbee2mqtt/cellar/climate": { temperature: 9 },
    "zigbee2mqtt/cellar/lamp": { state: "ON" },
  }, ["bridge", "cellar/climate", "cellar/lamp", "door"].map((name) => `zigbee2mqtt/${name}`)],
  ["the relays and phases of a Shelly are one device", {
    "hall/online": "true",
    "hall/events/rpc": { params: {} },
    ...each(4, (i) => ({ [`hall/status/switch:${i}`]: { apower: i } })),
    "shellies/meter/online": "true",
    ...each(3, (i) => ({ [`shellies/meter/emeter/${i}/power`]: "5" })),
  }, ["hall", "shellies/meter"]],
  ["the sensors of an ESPHome node are one device", {
    "office/status": "online",
    ...each(12, (i) => ({ [`office/sensor/${"abcdefghijkl"[i]}x/state`]: "1" })),
  }, ["office"]],
  ["what has a serial number is one device", {
    ...each(30, (i) => ({ [`N/0200aa000430/History/${i}/Yield`]: { value: i } })),
    "app/7/device/0200aa0000000440/event/up": { fCnt: 1 },
    "app/7/device/0200aa0000000440/event/ack": { acknowledged: true },
  }, ["N/0200aa000430", "app/7/device/0200aa0000000440"]],
  ["single values join by their first level", {
    "pi/load": "1",
    "pi/disk/free": "2",
    "lone": "3",
  }, ["lone", "pi"]],
  ["three rooms with the same values are devices, and so is their neighbour", {
    ...each(3, (i) => ({ [`home/room${i}/temp`]: "1", [`home/room${i}/hum`]: "2" })),
    "home/garage/door": "open",
  }, ["home/garage", "home/room0", "home/room1", "home/room2"]],
  ["three topics with the same keys leave their gateway", {
    "barn/hub/LWT": "online",
    ...each(3, (i) => ({ [`barn/hub/probe${i}`]: { t: i } })),
  }, ["barn/hub", "barn/hub/probe0", "barn/hub/probe1", "barn/hub/probe2"]],
  ["a top-level status joins a lone JSON topic, but not several", {
    "sauna/status": "online",
    "sauna/climate": { t: 1 },
    "plant/status": "online",
    "plant/press": { bar: 1 },
    "plant/oven": { t: 1 },
  }, ["plant", "plant/oven", "plant/press", "sauna"]],
  ["the lights of ESPHome, the nodes of Homie and a Shelly's probes are no devices", {
    "porch/status": "offline",
    "homie/shed/$state": "lost",
    "hall/online": "false",
    ...each(3, (i) => ({
      [`porch/light/${"abc"[i]}x/state`]: { state: "ON" },
      [`homie/shed/${"abc"[i]}x/$name`]: "node",
      [`hall/status/temperature:10${i}`]: { tC: 1 },
    })),
  }, ["hall", "homie/shed", "porch"]],
  ["each sensor of rtl_433 is a device", {
    "rtl_433/pi/availability": "online",
    "rtl_433/pi/devices/Nexus/1/7/temperature_C": "1",
    "rtl_433/pi/devices/Nexus/1/7/humidity": "1",
  }, ["rtl_433/pi", "rtl_433/pi/devices/Nexus/1/7"]],
  ["a vehicle of VDA 5050 is one device", {
    "uagv/v2/acme/agv3/connection": { headerId: 1, connectionState: "CONNECTIONBROKEN" },
    "uagv/v2/acme/agv3/state": { driving: false },
    "uagv/v2/acme/agv3/visualization": { velocity: {} },
  }, ["uagv/v2/acme/agv3"]],
  ["single values behind a bridge are not the bridge's", {
    "sites/north/status": "online",
    "sites/north/uptime": "5",
    "sites/north/readings/freezer": "-18",
  }, ["sites/north", "sites/north/readings/freezer"]],
  ["a status may have its device after it", {
    "status/pump": "online",
    "status/fan": "offline",
  }, ["status/fan", "status/pump"]],
];

for (const [name, messages, lines] of SITES) {
  Deno.test(name, () => assert.deepEqual(linesOf(messages), lines));
}

Deno.test("a bridge's status joins nothing", () => {
  const under = (level: string) => ({
    [`${level}/status`]: "online",
    [`${level}/readings/fridge`]: { t: 1 },
    [`${level}/pi/load`]: "1",
  });
  const lines = (level: string) => [level, `${level}/pi`, `${level}/readings/fridge`];
  assert.deepEqual(linesOf(under("sites/north")), lines("sites/north"));
  assert.deepEqual(linesOf(under("farm/north"), ["farm/north/status"]), lines("farm/north"));
  assert.deepEqual(linesOf(under("farm/north")), ["farm/north"]);
});

Deno.test("a plant of 40 machines has 41 lines, whatever they send", () => {
  const forms = [
    (i: number) => ({ [`plant/m${i}`]: { rpm: i } }),
    (i: number) => ({ [`plant/m${i}`]: { [`own${i}`]: i } }),
    (i: number) => ({ [`plant/m${i}/data`]: { rpm: i }, [`plant/m${i}/state`]: "running" }),
    (i: number) => ({ [`plant/m${i}/rpm`]: "1", [`plant/m${i}/temp`]: "2" }),
    (i: number) => ({ [`plant/line${i % 4}/m${i >> 2}/rpm`]: "1" }),
    (i: number) => ({ [`plant/${i}/rpm`]: "1" }),
    (i: number) => ({ [`plant/m${i}`]: "1" }),
    (i: number) => ({ [`plant/${i % 5}/${Math.floor(i / 5)}/rpm`]: "1" }),
    (i: number) => ({ [`plant/m${i}/own${i}a`]: "1", [`plant/m${i}/own${i}b`]: "1" }),
    (i: number) => each(12, (tag) => ({ [`plant/m${i}/tag${tag}`]: { value: 1, timestamp: 1 } })),
    (i: number) => ({
      [`plant/m${i}/status`]: "online",
      ...each(12, (tag) => ({ [`plant/m${i}/tag${tag}`]: "1" })),
    }),
  ];
  for (const form of forms) {
    assert.equal(linesOf({ "plant/status": "online", ...each(40, form) }).length, 41, `${form}`);
  }
});

Deno.test("only a status topic says whether its device is there", () => {
  for (
    const [topic, payload, form] of [
      ["a/LWT", "Offline", "offline"],
      ["a/online", "false", "offline"],
      ["a/status", "online\0", "online"],
      ["a/status", { online: false }, "offline"],
      ["homie/a/$state", "lost", "offline"],
      ["a/status", "0", "single"],
      ["evcc/loadpoints/1/connected", "false", "single"],
      ["a/printer", "offline", "single"],
      ["s/alerts/warm/a", { state: "firing", rule: "warm", since: "", text: "" }, "alert"],
    ] as const
  ) assert.equal(traits(topic, payload).form, form, topic);
});

Deno.test("no payload makes the reading of a message fail", async () => {
  const key = fc.constantFrom(
    "state",
    "status",
    "payload",
    "value",
    "toString",
    "_invalid",
    "metrics",
  );
  const { document } = fc.letrec((tie) => ({
    document: fc.dictionary(
      key,
      fc.oneof({ maxDepth: 3 }, fc.jsonValue({ maxDepth: 1 }), tie("document")),
    ),
  }));
  await fc.assert(
    fc.property(document, (sent) => {
      const parsed = JSON.parse(JSON.stringify({ rule: 1, since: 1, text: 1, ...sent }));
      assert.ok(traitsOf("a/status", parsed).form);
      assert.ok(fieldsOf("a/status", parsed).size >= 3);
    }),
    { seed: 137, numRuns: 300 },
  );
});

Deno.test("commands, announcements and the broker's own topics are no devices", () => {
  const others = `cmnd/pump/POWER zigbee2mqtt/lamp/set zigbee2mqtt/lamp/set/state hall/rpc
    zigbee2mqtt/bridge/devices homeassistant/status s/homeassistant/sensor/a/config $SYS/alerts/a
    tasmota/discovery/0200AA000510/config spBv1.0/g/NCMD/n spBv1.0/STATE/host W/0200aa000430/a
    uagv/v2/acme/agv3/order`;
  assert.deepEqual(others.split(/\s+/).filter(seemsOfDevice), []);
  assert.ok(
    ["hall/events/rpc", "zigbee2mqtt/sunset", "spBv1.0/g/DDATA/n/set"].every(seemsOfDevice),
  );
});

Deno.test("a name is the shortest end that tells a device from the others", () => {
  const paths = ["tele/pump", "s/a/readings/fridge", "s/b/readings/fridge", "relay/0", "data"];
  assert.deepEqual(
    atOnce(shortNames(paths.map((path) => path.split("/")))),
    ["pump", "a/fridge", "b/fridge", "relay/0", "data"],
  );
});

Deno.test("every topic gets a line above it, whatever the order of the topics", async () => {
  const level = fc.constantFrom(
    "",
    "a",
    "b",
    "c",
    "0",
    "status",
    "tele",
    "sites",
    "0200aa",
    "data",
  );
  const topic = fc.array(level, { minLength: 1, maxLength: 5 }).map((all) => all.join("/"));
  const payload = fc.constantFrom("online", "1", { t: 1 }, { u: 1 });
  await fc.assert(
    fc.property(fc.dictionary(topic.filter(Boolean), payload, { maxKeys: 40 }), (messages) => {
      const topics = Object.entries(messages).map(([topic, sent]) => [topic, traits(topic, sent)]);
      const ids = atOnce(groupTopics(topics));
      assert.deepEqual(atOnce(groupTopics(topics.toReversed())), ids);
      for (const [topic, id] of ids) assert.ok(id && `${topic}/`.startsWith(`${id}/`), topic);
    }),
    { seed: 137, numRuns: 300 },
  );
});
