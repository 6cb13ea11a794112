// Zigbee2MQTT as it is published, with an imitated radio. The radio passes on the frames of the paired
// devices, and answers no request. zigbee2mqtt.ts starts this file and describes HOUSE_JSON.
// Prints one line once all is published: what it has retained, as [topic, bytes].
//
//   ZIGBEE2MQTT_DATA=DIR node zigbee2mqtt.mjs PACKAGE_JSON HOUSE_JSON
import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";

const require = createRequire(process.argv[2]);
const { settings, devices } = JSON.parse(process.argv[3]);
const data = process.env.ZIGBEE2MQTT_DATA;
const { Zcl } = require("zigbee-herdsman");

const address = (number) => `0x00124b${number.toString(16).padStart(10, "0")}`;
const paired = [{}, ...devices].map(({ model, vendor, endpoints = [1], silentHours = 0 }, i) => ({
  id: i + 1,
  type: i === 0 ? "Coordinator" : "EndDevice",
  ieeeAddr: address(i),
  nwkAddr: i,
  modelId: model,
  manufName: vendor,
  powerSource: "Battery",
  epList: endpoints,
  endpoints: Object.fromEntries(endpoints.map((epId) => [
    epId,
    { epId, inClusterList: [0], outClusterList: [], clusters: {}, binds: [] },
  ])),
  interviewCompleted: true,
  lastSeen: Date.now() - silentHours * 3_600_000,
}));
writeFileSync(`${data}/database.db`, paired.map((device) => JSON.stringify(device)).join("\n"));
writeFileSync(
  `${data}/configuration.yaml`,
  JSON.stringify({
    version: require("./dist/util/settings.js").CURRENT_VERSION,
    ota: { disable_automatic_update_check: true },
    advanced: { log_output: [] },
    devices: Object.fromEntries(
      devices.map(({ name }, i) => [address(i + 1), { friendly_name: name }]),
    ),
    ...settings,
  }),
);

const silence = () => Promise.reject(new Error("no answer"));
const radio = Object.assign(new EventEmitter(), {
  start: () => "resumed",
  stop() {},
  supportsBackup: () => false,
  getCoordinatorIEEE: () => address(0),
  getCoordinatorVersion: () => ({ type: "none", meta: {} }),
  getNetworkParameters: () => ({ panID: 6754, extendedPanID: "0xdddddddddddddddd", channel: 11 }),
  sendZdo: silence,
  sendZclFrameToEndpoint: silence,
});
require("zigbee-herdsman/dist/adapter/index.js").Adapter.create = () => radio;

/** Some converters drop a frame with the same number as the last. */
let sequence = 0;

function hear(sender, { endpoint = 1, cluster, command, fields }) {
  const { ID, attributes } = Zcl.Utils.getCluster(cluster, undefined, {});
  const record = ([name, attrData]) => ({
    attrId: attributes[name].ID,
    dataType: attributes[name].type,
    attrData,
  });
  const bytes = Zcl.Frame.create(
    command ? Zcl.FrameType.SPECIFIC : Zcl.FrameType.GLOBAL,
    Zcl.Direction.SERVER_TO_CLIENT,
    true,
    undefined,
    ++sequence,
    command ?? "report",
    ID,
    command ? fields : Object.entries(fields).map(record),
    {},
  ).toBuffer();
  radio.emit("zclPayload", {
    clusterID: ID,
    address: sender,
    header: Zcl.Header.fromBuffer(bytes),
    data: bytes,
    endpoint,
    destinationEndpoint: 1,
    linkquality: 120,
    groupID: 0,
    wasBroadcast: false,
  });
}

const { Controller } = require("./dist/controller.js");
const controller = new Controller(() => {}, (code) => process.exit(code));
const retained = new Map();
let onPublished = () => {};
controller.eventBus.onMQTTMessagePublished(retained, ({ topic, payload, options }) => {
  if (options.clientOptions.retain && payload) retained.set(topic, Buffer.byteLength(payload));
  onPublished(topic);
});
const published = (isWanted) =>
  new Promise((resolve) => onPublished = (topic) => isWanted(topic) && resolve());

await controller.start();
if (settings.homeassistant?.enabled) {
  // Entities are announced some seconds after the start, and a device's link quality is its last sensor.
  await published((topic) => topic.endsWith(`${address(devices.length)}/linkquality/config`));
}
for (const [i, { name, frames = [] }] of devices.entries()) {
  for (const frame of frames) {
    const state = published((topic) => topic === `zigbee2mqtt/${name}`);
    hear(i + 1, frame);
    await state;
  }
}
// The broker acknowledges this after all that was sent before it.
await controller.mqtt.publish("bridge/state", '{"state":"online"}', {
  clientOptions: { retain: true, qos: 1 },
});
console.log(JSON.stringify([...retained]));
