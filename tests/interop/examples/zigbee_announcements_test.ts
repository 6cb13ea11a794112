/** The list of devices for a house that Zigbee2MQTT itself announces, with and without its discovery. */
import assert from "node:assert/strict";
import { ShortStart } from "../../operations/short_start.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { type Frame, type PairedDevice, WITH_DISCOVERY, Zigbee2Mqtt } from "./zigbee2mqtt.ts";

const report = (cluster: string, fields: Frame["fields"], endpoint = 1) => ({
  cluster,
  fields,
  endpoint,
});

/** Zigbee counts in halves of a percent. */
const battery = (percent: number) =>
  report("genPowerCfg", { batteryPercentageRemaining: 2 * percent });

/** The bits of a security sensor's status. */
const ZONE = { quiet: 0, alarm: 1, batteryLow: 8 };

const zone = (zonestatus: number): Frame => ({
  cluster: "ssIasZone",
  command: "statusChangeNotification",
  fields: { zonestatus, extendedstatus: 0, zoneID: 0, delay: 0 },
});

/** A plug tells these when it is paired. */
const SCALES = {
  acPowerMultiplier: 1,
  acPowerDivisor: 1,
  acVoltageMultiplier: 1,
  acVoltageDivisor: 1,
  acCurrentMultiplier: 1,
  acCurrentDivisor: 1000,
};

const HOUSE: readonly PairedDevice[] = [
  {
    name: "Living room",
    model: "SNZB-02D",
    frames: [
      report("msTemperatureMeasurement", { measuredValue: 2150 }),
      report("msRelativeHumidity", { measuredValue: 4820 }),
      battery(87),
    ],
  },
  { name: "Front door", model: "DS01", frames: [zone(ZONE.alarm), battery(4)] },
  { name: "Back door", model: "DS01", frames: [zone(ZONE.quiet), battery(100)] },
  { name: "cellar/boiler", model: "SNZB-05P", frames: [zone(ZONE.alarm)] },
  { name: "cellar/washer", model: "SNZB-05P", frames: [zone(ZONE.batteryLow)] },
  { name: "Landing", model: "SmokeSensor-EM", frames: [zone(ZONE.quiet)] },
  { name: "Kitchen", model: "SmokeSensor-EM", frames: [zone(ZONE.alarm)] },
  {
    name: "Freezer",
    model: "SP 120",
    frames: [
      report("genOnOff", { onOff: 1 }),
      report("haElectricalMeasurement", {
        ...SCALES,
        activePower: 85,
        rmsVoltage: 231,
        rmsCurrent: 370,
      }),
      report("seMetering", { multiplier: 1, divisor: 100, currentSummDelivered: 1234 }),
    ],
  },
  {
    name: "Desk lamp",
    model: "LCT015",
    frames: [
      report("genOnOff", { onOff: 0 }),
      report("genLevelCtrl", { currentLevel: 200 }),
      report("genOnOff", { startUpOnOff: 1 }),
    ],
  },
  {
    name: "Radiator",
    model: "TRVZB",
    frames: [
      report("hvacThermostat", {
        localTemp: 1930,
        occupiedHeatingSetpoint: 2100,
        localTemperatureCalibration: -10,
      }),
    ],
  },
  {
    name: "Hall switch",
    model: "TS0012",
    endpoints: [1, 2],
    frames: [report("genOnOff", { onOff: 1 }, 1), report("genOnOff", { onOff: 0 }, 2)],
  },
  { name: "Attic", model: "SNZB-02D" },
  { name: "Shed", model: "SNZB-02D", silentHours: 48 },
];

/** The name, the value, and its unit or word. */
type Shown = [string, unknown, string];

const BATTERY_OK: Shown = ["Battery low", false, "normal"];

/** The values that are not folded, by device. */
const SHOWN: Readonly<Record<string, readonly Shown[]>> = {
  "Living room": [["Temperature", 21.5, "°C"], ["Humidity", 48.2, "%"], ["Battery", 87, "%"]],
  "Front door": [["Contact", true, "open"], ["Battery", 4, "%"], BATTERY_OK],
  "Back door": [["Contact", false, "closed"], ["Battery", 100, "%"], BATTERY_OK],
  "cellar/boiler": [["Water leak", true, "wet"], BATTERY_OK],
  "cellar/washer": [["Water leak", false, "dry"], ["Battery low", true, "low"]],
  "Landing": [["Smoke", false, "clear"], BATTERY_OK],
  "Kitchen": [["Smoke", true, "detected"], BATTERY_OK],
  "Freezer": [
    ["Switch", true, "on"],
    ["Power", 85, "W"],
    ["Current", 0.37, "A"],
    ["Energy", 12.34, "kWh"],
  ],
  "Desk lamp": [["Light", false, "off"]],
  "Radiator": [["Local temperature", 19.3, "°C"]],
  "Hall switch": [["Switch left", true, "on"], ["Switch right", false, "off"]],
  "Attic": [],
  "Shed": [],
};

const SETTINGS = /power_on_behavior|calibration|setpoint|^update/;

/** What Zigbee2MQTT publishes. Commands to it and `homeassistant/status` do not match. */
const ITS_OWN = /^zigbee2mqtt\/(?!.*\b(set|get|request)\b)|^homeassistant\/.+\/config$/;

async function linesOf(site: ShortStart) {
  return await until("the announcements to be read", async () => {
    const { rows, loading } = await site.read("devices?limit=1000");
    return !loading && rows;
  });
}

const namesOf = (lines) => lines.map(({ name }) => name).sort();
const inState = (lines, wanted: string) => namesOf(lines.filter(({ state }) => state === wanted));

for (
  const { how, settings, gateway, offline, unknown } of [
    {
      how: "with its defaults",
      settings: {},
      gateway: "zigbee2mqtt/bridge",
      offline: [],
      unknown: ["Attic", "Shed"],
    },
    {
      how: "with discovery and availability",
      settings: WITH_DISCOVERY,
      gateway: "Zigbee2MQTT Bridge",
      offline: ["Shed"],
      unknown: [],
    },
  ]
) {
  Deno.test(`Zigbee2MQTT ${how} gives the list its names, units and states`, async (t) => {
    await using site = await ShortStart.open();
    using watcher = await WireClient.connected(site.port);
    await subscribed(watcher, "#", 0);
    const mqtt = { server: `mqtt://127.0.0.1:${site.port}` };
    await using zigbee = await Zigbee2Mqtt.start(
      site.broker.directory,
      { mqtt, ...settings },
      HOUSE,
    );
    const lines = await linesOf(site);
    const devices = lines.filter(({ name }) => name !== gateway);

    await t.step("each device is one line, heard or not, and so is the gateway", () => {
      assert.deepEqual(namesOf(lines), [...HOUSE.map(({ name }) => name), gateway].sort());
      assert.deepEqual(namesOf(devices.filter(({ announced }) => !announced)), []);
      assert.deepEqual(inState(lines, "offline"), offline);
      assert.deepEqual(inState(lines, "unknown"), unknown);
    });

    await t.step(
      "values have their units and words, diagnostics are folded, settings are left out",
      async () => {
        for (const { id, name } of devices) {
          const { rows: [{ values }] } = await site.read(`devices?id=${encodeURIComponent(id)}`);
          const shown = values.filter(({ diagnostic }) => !diagnostic)
            .map(({ name, value, unit, label }) => [name, value, unit ?? label]);
          assert.deepEqual({ [name]: shown.sort() }, { [name]: SHOWN[name].toSorted() });
          assert.deepEqual(values.filter(({ field }) => SETTINGS.test(field)), []);
          const link = values.filter(({ field }) => field === "linkquality")
            .map(({ value, unit, diagnostic }) => [value, unit, diagnostic]);
          assert.deepEqual(link, shown.length > 0 ? [[120, "lqi", true]] : []);
        }
      },
    );

    await t.step("only the leak and the smoke are hazards, and only two batteries are low", () => {
      const hazards = lines.filter(({ values }) => values.some(({ hazard }) => hazard));
      assert.deepEqual(namesOf(hazards), ["Kitchen", "cellar/boiler"]);
      const low = lines.filter(({ low_battery }) => low_battery);
      assert.deepEqual(low.map(({ name, battery }) => [name, battery]).sort(), [
        ["Front door", 4],
        ["cellar/washer", null],
      ]);
    });

    await t.step("a killed Zigbee2MQTT is the only line that goes offline", async () => {
      await zigbee.kill();
      const dead = await until("its Will to be listed", async () => {
        const dead = inState(await linesOf(site), "offline");
        return dead.length > offline.length && dead;
      });
      assert.deepEqual(dead, [...offline, gateway].sort());
    });

    await t.step("the broker has published nothing of its own", async () => {
      using writer = await WireClient.connected(site.port);
      await published(writer, "marker", "");
      for (let topic; (topic = (await taken(watcher)).topic) !== "marker";) {
        assert.match(topic, ITS_OWN);
      }
    });
  });
}
