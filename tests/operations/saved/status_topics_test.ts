// Save's choice of the status topics of all devices, on a broker in this process.
import assert from "node:assert/strict";
import { InProcessServer, rulesOf, type Sent } from "../../support/server.ts";
import { PageRequests } from "./page_requests.ts";

const ONLINE = { state: "online" };

/** By the filter that is offered: its table, the healthy payload, and the status topics. */
const KINDS: Record<string, [table: string, payload: unknown, ...topics: string[]]> = {
  "tele/+/LWT": ["tele", "Online", "tele/washer/LWT", "tele/dryer/LWT"],
  "shellies/+/online": ["shellies", "true", "shellies/a/online", "shellies/b/online"],
  "+/online": ["device_status", "true", "shellyplus1-a8/online", "shellypro4-b9/online"],
  "+/status": ["device_status", "online", "living-room/status", "garage/status"],
  "homie/+/$state": ["homie", "ready", "homie/pump/$state"],
  "sites/+/status": ["sites", "online", "sites/north/status", "sites/south/status"],
  "plant/+/status": ["plant", "online", "plant/press/status", "plant/oven/status"],
  "sites/+/+/status": [
    "sites",
    "online",
    ...["north/a", "north/b", "south/c"].map((device) => `sites/${device}/status`),
  ],
  "+/tele/+/LWT": [
    "device_status",
    "Online",
    ...["east/tele/a", "east/tele/b", "west/tele/c"].map((device) => `${device}/LWT`),
  ],
  "zigbee2mqtt/+/availability": [
    "zigbee2mqtt_availability",
    ONLINE,
    ...["door", "leak"].map((device) => `zigbee2mqtt/${device}/availability`),
  ],
};

const OTHERS: Sent[] = [
  ["tele/washer/SENSOR", { power: 12, voltage: 230 }],
  ["shellies/a/relay/0/power", "20"],
  ["shellyplus1-a8/status/switch:0", { apower: 3, voltage: 230 }],
  ["living-room/sensor/temperature/state", "21.4"],
  ["zigbee2mqtt/door", { contact: true, battery: 97 }],
  ["solar/dtu/status", "online"],
  ["solar/inverter/status", { power: 3, voltage: 230 }],
  ["$local/status", "online"],
];

Deno.test("the status topics of all devices", async (context) => {
  const step = rulesOf(context);
  await using site = await InProcessServer.start({ editsFile: "edits.yaml" });
  const page = new PageRequests(site.operationsPort);
  const statuses = Object.values(KINDS).flatMap(([, payload, ...topics]) =>
    topics.map((topic): Sent => [topic, payload])
  );
  const offered = async (topic: string) => {
    const { filter, choices } = await page.suggest(topic);
    return [filter, choices.map(({ filter, topics }) => `${filter} ${topics}`)];
  };
  await site.publish(...OTHERS, ...statuses);

  await step("are a further choice, which leaves the default and the last one", async () => {
    assert.deepEqual(await offered("tele/washer/LWT"), [
      "tele/washer/LWT",
      ["tele/washer/LWT 1", "tele/washer/# 2", "tele/+/LWT 2", "tele/# 3"],
    ]);
    assert.deepEqual(await offered("living-room/status"), [
      "living-room/+",
      ["living-room/status 1", "living-room/+ 1", "+/status 2", "living-room/# 2"],
    ]);
  });

  await step("are no choice for a device without its like, or for another topic", async () => {
    for (const topic of ["solar/dtu/status", "$local/status", "shellies/a/relay/0/power"]) {
      const { choices } = await page.suggest(topic);
      assert.deepEqual(choices.filter(({ filter }) => /\+\//.test(filter)), [], topic);
    }
    for (const filter of ["+/+/#", "tele/+/online", "+/LWT", "#/+/LWT"]) {
      await assert.rejects(page.suggest("tele/washer/LWT", { filter }), /not among the choices/);
    }
  });

  await step("stay a choice if a new device widens the guess", async () => {
    const { route, topics } = await page.suggest("sites/north/a/status", {
      filter: "sites/north/+/status",
    });
    assert.deepEqual([route.filter, topics], ["sites/north/+/status", 2]);
  });

  await step("go to one table, each once, also beside routes that overlap", async () => {
    await page.save("tele/dryer/LWT", { filter: "tele/dryer/LWT" });
    await page.save("garage/status", { filter: "garage/#" });
    for (const [filter, [table, , ...topics]] of Object.entries(KINDS)) {
      const first = await page.suggest(topics[0]);
      const choice = [first, ...first.choices].find((each) => each.filter === filter);
      assert.equal(choice?.topics, topics.length, filter);
      assert.equal((await page.save(topics[0], { filter })).table, table, filter);
    }
    await site.publish(...OTHERS, ...statuses);
    for (const [table, kinds] of Map.groupBy(Object.values(KINDS), ([table]) => table)) {
      const { rows } = await page.get(`ingest/${table}`);
      assert.deepEqual(
        rows.map(({ topic }) => topic).sort(),
        kinds.flatMap(([, , ...topics]) => topics).sort(),
      );
    }
  });

  await step("get their removed table back, which no device's readings take", async () => {
    for (const filter of ["+/online", "+/status", "+/tele/+/LWT"]) {
      await page.remove({ table: "device_status", filter });
    }
    await site.restart();
    await site.publish(...statuses);
    const tableOf = async (topic: string, filter: string) => {
      const { route, comes_back } = await page.suggest(topic, { filter });
      return [route.table, comes_back];
    };
    assert.deepEqual(await tableOf("garage/status", "+/status"), ["device_status", true]);
    assert.deepEqual(await tableOf("shellyplus1-a8/online", "shellyplus1-a8/#"), [
      "shellyplus1_a8",
      undefined,
    ]);
  });

  await step("leave a removed table of the same name to the topics below that name", async () => {
    const own = [["device-status/pump/online", "true"], ["device-status/pump/rssi", "-4"]] as const;
    const filter = "device-status/#";
    await site.publish(...own);
    const { table } = (await page.suggest(own[1][0], { filter })).route;
    await page.save(own[1][0], { filter });
    await site.publish(...own);
    await page.remove({ table, filter });
    await site.restart();
    await site.publish(...own);
    const { route, comes_back } = await page.suggest(own[1][0], { filter });
    assert.deepEqual([route.table, comes_back], [table, true]);
  });
});
