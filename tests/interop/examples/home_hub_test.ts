/**
 * fixtures/home-hub.yaml with what a house runs: Zigbee2MQTT and a browser themselves, and the packets of
 * Home Assistant, Zigbee2MQTT, Tasmota and Telegraf with their default settings.
 */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { published, subscribed, taken, takenAll } from "../../support/clients.ts";
import { text } from "../../support/house.ts";
import { type ConnectOptions, encodePublish, join } from "../../support/mqtt_bytes.ts";
import { sleep } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Browser } from "../browser.ts";
import { PASSWORD, Started } from "./started.ts";
import { WITH_DISCOVERY, Zigbee2Mqtt } from "./zigbee2mqtt.ts";

const INTEROP = fileURLToPath(new URL("../../../.interop/", import.meta.url));
const PLAIN = { qos: 0 };
const RETAINED = { qos: 0, retain: true };

const started = () => Started.begin("home-hub.yaml", 1883);

/** All of them speak MQTT 3.1.1 with a clean session unless they are told otherwise. */
function client(hub: Started, clientId: string, more: ConnectOptions = {}): Promise<WireClient> {
  const login = { userName: "devices", password: PASSWORD };
  return WireClient.connected(hub.port(1883), { level: 4, clientId, ...login, ...more });
}

/** Subscribes to both shapes of a discovery topic in one packet. */
async function homeAssistant(hub: Started): Promise<WireClient> {
  const will = { topic: "homeassistant/status", payload: "offline" };
  const home = await client(hub, "home-assistant", { will });
  const filters = ["homeassistant/+/+/config", "homeassistant/+/+/+/config"];
  await home.subscribe({ subscriptions: filters.map((filter) => ({ filter, qos: 0 })) });
  await home.expectSuback(1, [0, 0]);
  return home;
}

function refusals(hub: Started): string[] {
  return hub.broker.lines.filter((line) => /level=WARN.*client/.test(line));
}

Deno.test("Zigbee2MQTT itself starts with 60 devices, and all that it retains is found", async () => {
  await using hub = await started();
  const models = ["LCT015", "lumi.weather", "SML001", "TRVZB", "lumi.plug.maeu01"];
  const mqtt = {
    server: `mqtt://127.0.0.1:${hub.port(1883)}`,
    user: "devices",
    password: PASSWORD,
  };
  await using zigbee = await Zigbee2Mqtt.start(
    hub.directory,
    { mqtt, ...WITH_DISCOVERY },
    Array.from({ length: 60 }, (_, i) => ({ name: `d${i}`, model: models[i % models.length] })),
  );
  const sent = new Map(zigbee.retained);
  assert.ok(sent.size > 280, `${sent.size} topics`);
  assert.ok(Math.max(...sent.values()) > 263_000);

  using home = await client(hub, "explorer");
  await subscribed(home, "#", 0);
  while (sent.size > 0) {
    const { topic, payload } = await taken(home);
    if (sent.get(topic) === payload.length) sent.delete(topic);
  }
  assert.deepEqual(refusals(hub), []);
});

Deno.test("Zigbee2MQTT's packets: 1,104 entities at once reach a Home Assistant that starts beside it", async () => {
  await using hub = await started();
  const state = "zigbee2mqtt/bridge/state";
  const will = { topic: state, payload: '{"state":"offline"}', qos: 1, retain: true };
  using zigbee = await client(hub, "mqttjs_5f3a", { will });
  await published(zigbee, state, '{"state":"online"}', { retain: true });
  await published(zigbee, "zigbee2mqtt/bridge/devices", "d".repeat(434_000), RETAINED);
  const topics = Array.from(
    { length: 1_104 },
    (_, i) => `homeassistant/sensor/0x${i}/value/config`,
  );
  const payload = "c".repeat(700);
  await zigbee.send(
    join(...topics.map((topic) => encodePublish({ level: 4, topic, payload, ...RETAINED }))),
  );

  using home = await homeAssistant(hub);
  const found = await takenAll(home, topics.length);
  assert.deepEqual(found.map(({ topic }) => topic).sort(), topics.toSorted());
  await subscribed(home, "zigbee2mqtt/bridge/devices", 0);
  assert.equal((await taken(home)).payload.length, 434_000);
  await subscribed(home, state, 0);
  await taken(home, state, '{"state":"online"}');
  assert.deepEqual(refusals(hub), []);
  zigbee.close();
  await taken(home, state, will.payload);
});

Deno.test("Home Assistant's packets: its birth and its Will are heard, it is told states and no old motion", async () => {
  await using hub = await started();
  using device = await client(hub, "hall");
  await subscribed(device, "homeassistant/status", 0);
  await published(device, "home/hall/sensor/motion", "last night", PLAIN);
  await published(device, "home/hall/state/lamp", "on");

  using home = await homeAssistant(hub);
  await published(home, "homeassistant/status", "online", PLAIN);
  await taken(device, "homeassistant/status", "online");
  await subscribed(home, "home/hall/state/lamp", 0);
  await taken(home, "home/hall/state/lamp", "on");
  await subscribed(home, "home/hall/sensor/motion", 0);
  await published(device, "home/hall/sensor/motion", "now", PLAIN);
  await taken(home, "home/hall/sensor/motion", "now");
  home.close();
  await taken(device, "homeassistant/status", "offline");
});

Deno.test("Tasmota's packets: a plug that boots again over its dead connection ends as Online, and obeys", async () => {
  await using hub = await started();
  const lwt = "tele/plug/LWT";
  const boot = async () => {
    const will = { topic: lwt, payload: "Offline", qos: 1, retain: true };
    const plug = await client(hub, "DVES_0A1B2C", { keepAlive: 30, will });
    await published(plug, lwt, "Online", RETAINED);
    await published(plug, "cmnd/plug/POWER", "", PLAIN);
    for (const name of ["plug", "tasmotas", "DVES_0A1B2C_fb"]) {
      await subscribed(plug, `cmnd/${name}/#`, 0);
    }
    await published(plug, "tasmota/discovery/0A1B2C/config", '{"t":"plug"}', RETAINED);
    return plug;
  };
  using watcher = await client(hub, "watcher");
  await subscribed(watcher, lwt, 0);
  using _dead = await boot();
  await taken(watcher, lwt, "Online");
  using plug = await boot();
  await taken(watcher, lwt, "Offline");
  await taken(watcher, lwt, "Online");

  using home = await client(hub, "home-assistant");
  await subscribed(home, lwt, 0);
  await taken(home, lwt, "Online");
  await subscribed(home, "stat/plug/POWER", 0);
  await published(home, "cmnd/plug/POWER", "ON", PLAIN);
  await taken(plug, "cmnd/plug/POWER", "ON");
  await published(plug, "stat/plug/POWER", "ON", PLAIN);
  await taken(home, "stat/plug/POWER", "ON");
  plug.close();
  await taken(home, lwt, "Offline");
  using later = await client(hub, "later");
  await subscribed(later, lwt, 0);
  await taken(later, lwt, "Offline");
});

Deno.test("Telegraf's packets: two share the readings over 3.1.1, and one with a session misses none", async () => {
  await using hub = await started();
  const session = { cleanStart: false };
  using archive = await client(hub, "telegraf", session);
  await subscribed(archive, "home/+/sensor/#");
  await archive.disconnect();
  using first = await client(hub, "Telegraf-Consumer-a1b2c");
  using second = await client(hub, "Telegraf-Consumer-d3e4f");
  for (const each of [first, second]) await subscribed(each, "$share/telegraf/tele/+/SENSOR", 0);

  using sensor = await client(hub, "sensor");
  const readings = ["1", "2", "3", "4"];
  for (const reading of readings) {
    await published(sensor, "tele/plug/SENSOR", reading, PLAIN);
    await published(sensor, "home/hall/sensor/t", reading, PLAIN);
  }
  const shared = [...await takenAll(first, 2), ...await takenAll(second, 2)];
  assert.deepEqual(shared.map(text).sort(), readings);
  using back = await client(hub, "telegraf", session);
  assert.deepEqual((await takenAll(back, 4)).map(text), readings);
  await subscribed(back, "home/+/sensor/#");
  await published(sensor, "home/hall/sensor/t", "marker", PLAIN);
  await taken(back, "home/hall/sensor/t", "marker");
});

Deno.test("a dashboard that another server hands to a browser connects and shows the state", async () => {
  await using hub = await started();
  using lamp = await client(hub, "lamp");
  await published(lamp, "home/hall/state/lamp", "on");
  const page = `<p></p>
    <script>${Deno.readTextFileSync(`${INTEROP}node_modules/mqtt/dist/mqtt.min.js`)}</script>
    <script>mqtt.connect("ws://127.0.0.1:${
      hub.port(8083)
    }", {username: "people", password: "${PASSWORD}"})
      .subscribe("home/+/state/#")
      .on("message", (topic, value) => document.querySelector("p").append(topic + " " + value));
    </script>`;
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(page, { headers: { "content-type": "text/html; charset=utf-8" } }),
  );
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${server.addr.port}/` });
  await browser.until("p", "home/hall/state/lamp on");
});

Deno.test("ten small readings a second cost the card less than 3 KB each", async () => {
  await using hub = await started();
  using sensor = await client(hub, "sensor");
  await published(sensor, "home/hall/sensor/t", "20.5");
  const logged = () => Deno.statSync(`${hub.directory}/lib/house.db-wal`).size;
  const before = logged();
  const from = performance.now();
  for (let i = 1; i < 50; i++) {
    await published(sensor, "home/hall/sensor/t", "20.5", PLAIN);
    await sleep(from + i * 100 - performance.now());
  }
  await published(sensor, "home/hall/sensor/t", "20.5");
  const each = (logged() - before) / 50;
  assert.ok(each > 0 && each < 3_000, `${each} bytes a reading`);
});
