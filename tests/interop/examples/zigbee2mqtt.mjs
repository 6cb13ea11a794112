// Zigbee2MQTT as it is published, with a house of paired devices and a radio that hears none of them.
// Prints one line once it has started: what it has retained, as [topic, bytes].
//
//   ZIGBEE2MQTT_DATA=DIR node zigbee2mqtt.mjs PACKAGE_JSON PORT USER PASSWORD DEVICES
import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";

const [installed, port, user, password, count] = process.argv.slice(2);
const require = createRequire(installed);
const data = process.env.ZIGBEE2MQTT_DATA;

const MODELS = ["LCT015", "lumi.weather", "SML001", "TRVZB", "lumi.plug.maeu01"];
const address = (number) => `0x00124b${number.toString(16).padStart(10, "0")}`;
const paired = Array.from({ length: Number(count) + 1 }, (_, i) => ({
  id: i + 1,
  type: i === 0 ? "Coordinator" : "EndDevice",
  ieeeAddr: address(i),
  nwkAddr: i,
  modelId: i === 0 ? undefined : MODELS[i % MODELS.length],
  powerSource: "Battery",
  epList: [1],
  endpoints: { 1: { epId: 1, inClusterList: [0], outClusterList: [], clusters: {}, binds: [] } },
  interviewCompleted: true,
}));
writeFileSync(`${data}/database.db`, paired.map((device) => JSON.stringify(device)).join("\n"));
writeFileSync(
  `${data}/configuration.yaml`,
  JSON.stringify({
    version: require("./dist/util/settings.js").CURRENT_VERSION,
    mqtt: { server: `mqtt://127.0.0.1:${port}`, user, password },
    homeassistant: { enabled: true },
    availability: { enabled: true },
    ota: { disable_automatic_update_check: true },
    advanced: { log_output: [] },
    devices: Object.fromEntries(
      paired.slice(1).map((d) => [d.ieeeAddr, { friendly_name: `d${d.id}` }]),
    ),
  }),
);

const silence = () => Promise.reject(new Error("no answer"));
require("zigbee-herdsman/dist/adapter/index.js").Adapter.create = () =>
  Object.assign(new EventEmitter(), {
    start: () => "resumed",
    stop() {},
    supportsBackup: () => false,
    getCoordinatorIEEE: () => address(0),
    getCoordinatorVersion: () => ({ type: "none", meta: {} }),
    getNetworkParameters: () => ({ panID: 6754, extendedPanID: "0xdddddddddddddddd", channel: 11 }),
    sendZdo: silence,
    sendZclFrameToEndpoint: silence,
  });

const { Controller } = require("./dist/controller.js");
const controller = new Controller(() => {}, (code) => process.exit(code));
const retained = new Map();
controller.eventBus.onMQTTMessagePublished(retained, ({ topic, payload, options }) => {
  if (options.clientOptions.retain && payload) retained.set(topic, Buffer.byteLength(payload));
});
await controller.start();
// Entities are announced some seconds after the start, one by one.
const announced = () =>
  [...retained.keys()].some((topic) => topic.includes(address(Number(count))));
for (let before = 0; before !== retained.size || !announced();) {
  before = retained.size;
  await new Promise((resolve) => setTimeout(resolve, 500));
}
console.log(JSON.stringify([...retained]));
