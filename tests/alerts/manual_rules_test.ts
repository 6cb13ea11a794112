/** The manual's alerts, from a device's publish to the message, on a clock that the test moves. */
import assert from "node:assert/strict";
import { examples } from "../manual/pages.ts";
import { HOUR, InProcessServer, MINUTE, SECOND, type Sent } from "../support/server.ts";

const BLOCKS = ["alerts.md", "dead-devices.md"].flatMap((page) => examples(`rfcs/manual/${page}`))
  .filter(({ language }) => language === "yaml");
const exampleWith = (text: string) => BLOCKS.find((block) => block.text.includes(text))!.text;
const FIRST = BLOCKS[0].text;

async function siteWith(example: string) {
  const channels = 'told: {type: append, filter: "$SYS/alerts/#"}';
  const server = await InProcessServer.start({ channels, more: example });
  const began = server.now;
  const passTo = (ms: number) => server.time.passAtOnce(began + ms - server.now);
  return Object.assign(server, {
    began,
    passTo,
    /** Jumps to each minute in turn, where ticking through hours would take long. */
    async leapTo(...minutes: number[]) {
      for (const minute of minutes) await server.time.leap(began + minute * MINUTE - server.now);
    },
    async at(ms: number, ...readings: Sent[]) {
      passTo(ms);
      await server.publish(...readings);
    },
    /** Stops the broker, and returns the messages of a rule, each with the minute of its `time`. */
    async told(rule: string) {
      await server.stop();
      return server.payloads("told").map((text) => JSON.parse(text))
        .filter((message) => message.rule === rule)
        .map((message) => ({ ...message, minute: (Date.parse(message.time) - began) / MINUTE }));
    },
  });
}

const timeline = (messages: Record<string, unknown>[]) =>
  messages.map(({ minute, topic, state }) => `${minute} ${topic} ${state}`);

const freezer = (temperature: unknown): Sent => ["zigbee2mqtt/freezer", { temperature }];

Deno.test("the freezer fires after ten minutes above its limit, and is resolved half an hour after it is cold", async () => {
  await using site = await siteWith(FIRST);
  await site.at(0, freezer(-5), ["zigbee2mqtt/hall", { temperature: 21 }]);
  await site.at(9 * MINUTE, freezer(-12));
  await site.at(10 * MINUTE, freezer(-9));
  await site.at(12 * MINUTE, freezer(-8.5), freezer("unavailable"));
  await site.at(13 * MINUTE, ["zigbee2mqtt/freezer", { linkquality: 40 }]);
  await site.at(25 * MINUTE, freezer(-18));
  await site.at(50 * MINUTE, freezer(-11));
  await site.at(51 * MINUTE, freezer(-18));
  await site.leapTo(80, 81, 120);

  const told = await site.told("freezer");
  assert.deepEqual(timeline(told), [
    "20 zigbee2mqtt/freezer firing",
    "81 zigbee2mqtt/freezer resolved",
  ]);
  const { value, since, text } = told[0];
  assert.deepEqual(
    { value, since, text },
    {
      value: -8.5,
      since: new Date(site.began + 10 * MINUTE).toISOString(),
      text: "Alert freezer: temperature of zigbee2mqtt/freezer is -8.5, above -12 for 10m.",
    },
  );
});

Deno.test("a leak fires at once for each device, is repeated after twelve hours, and can be dismissed", async () => {
  await using site = await siteWith(FIRST);
  const leak = (name: string, water_leak: boolean): Sent => [`zigbee2mqtt/${name}`, { water_leak }];
  await site.at(0, leak("test", true), leak("dry", false), leak("test", true));
  await site.at(MINUTE, leak("sink", true));
  await site.at(2 * MINUTE, leak("sink", false));
  await site.leapTo(719, 720, 780);
  assert.equal(await site.act("dismiss-device", { topic: "zigbee2mqtt/test" }), 200);

  const told = await site.told("leak");
  assert.deepEqual(timeline(told), [
    "0 zigbee2mqtt/test firing",
    "1 zigbee2mqtt/sink firing",
    "2 zigbee2mqtt/sink resolved",
    "720 zigbee2mqtt/test firing",
    "780 zigbee2mqtt/test resolved",
  ]);
  assert.equal(told[0].text, "Alert leak: water_leak of zigbee2mqtt/test is true.");
});

Deno.test("a wavering battery fires once, and is resolved a day after its last low reading has ended", async () => {
  await using site = await siteWith(FIRST);
  for (const [minute, battery] of [10, 9, 11, 9, 100].entries()) {
    await site.at(minute * MINUTE, ["zigbee2mqtt/door", { battery }]);
  }
  await site.leapTo(1443, 1444, 1500);
  assert.deepEqual(timeline(await site.told("battery")), [
    "1 zigbee2mqtt/door firing",
    "1444 zigbee2mqtt/door resolved",
  ]);
});

Deno.test("a sensor is silent 25 hours after its last_seen came, however often its old state is sent again", async () => {
  await using site = await siteWith(FIRST);
  const seen = (name: string, ms: number): Sent => [
    `zigbee2mqtt/${name}`,
    { last_seen: new Date(site.began + ms).toISOString() },
  ];
  await site.at(0, seen("dead", 0), seen("alive", 0), ["zigbee2mqtt/undated", { battery: 50 }]);
  await site.at(HOUR, seen("dead", 0), seen("alive", HOUR));
  // The broker takes a longer jump for a stall, in which it could not have heard a device.
  while (site.now < site.began + 25.4 * HOUR) {
    site.time.begin(site.time.monotonic() + 4 * SECOND);
    site.time.passAtOnce(0);
  }
  await site.at(25.5 * HOUR, seen("dead", 25.5 * HOUR));
  assert.deepEqual(timeline(await site.told("silent")), [
    "1500 zigbee2mqtt/dead firing",
    "1530 zigbee2mqtt/dead resolved",
  ]);
});

Deno.test("a gateway fires after five minutes offline, and the downtime of the centre does not count", async () => {
  await using site = await siteWith(exampleWith("sites/+/status"));
  await site.at(0, ["sites/north/status", "offline"], ["sites/south/status", "offline"]);
  await site.at(2 * MINUTE, ["sites/south/status", "online"]);
  await site.restart(HOUR);
  await site.at(70 * MINUTE, ["sites/north/status", "online"]);
  assert.deepEqual(timeline(await site.told("gateway")), [
    "65 sites/north/status firing",
    "70 sites/north/status resolved",
  ]);
});

const ROUTE = "ingest: {routes: [{filter: room/+, table: t}]}\n";
const withRules = (rules: string) => `${ROUTE}alerts: {rules: {${rules}}}`;

Deno.test("silence fires for a device that sends nothing, and with a value for a dead probe too", async () => {
  await using site = await siteWith(withRules(
    "silent: {table: t, silent_for: 10m}, probe: {table: t, value: temp, silent_for: 10m}",
  ));
  await site.at(0, ["room/a", { temp: 1 }], ["room/b", { temp: 1 }]);
  await site.at(8 * MINUTE, ["room/a", { battery: 90 }]);
  await site.at(15 * MINUTE, ["room/b", { temp: 1 }]);
  assert.deepEqual(timeline(await site.told("silent")), ["10 room/b firing", "15 room/b resolved"]);
  assert.deepEqual(timeline(await site.told("probe")).sort(), [
    "10 room/a firing",
    "10 room/b firing",
    "15 room/b resolved",
  ]);
});

Deno.test("a new rule begins with each device's last stored reading, and removing it resolves its alerts", async () => {
  await using site = await siteWith(withRules(""));
  await site.at(0, ["room/a", { temp: 40 }], ["room/b", { temp: 20 }]);
  await site.at(MINUTE, ["room/a", { temp: 20 }], ["room/b", { temp: 40 }], ["room/b", {}]);
  site.configure({ more: withRules("hot: {table: t, value: temp, above: 30}") });
  await site.restart(MINUTE);
  site.passTo(3 * MINUTE);
  assert.ok(await site.reload({ more: withRules("") }));
  assert.deepEqual(timeline(await site.told("hot")), ["2 room/b firing", "3 room/b resolved"]);
});
