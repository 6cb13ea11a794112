/** What Zigbee2MQTT retains for a house of like sensors, with its discovery and availability on. */
import { published } from "../../tests/support/clients.ts";
import { WireClient } from "../../tests/support/wire.ts";

const BRIDGE = "zigbee2mqtt/bridge";
const ONLINE = { state: "online" };

const SENSORS = [
  { name: "temperature", unit: "°C", value: 21.5 },
  { name: "humidity", unit: "%", value: 48 },
  { name: "pressure", unit: "hPa", value: 1013 },
  { name: "illuminance", unit: "lx", value: 320 },
  { name: "battery", unit: "%", value: 90, category: "diagnostic" },
  { name: "voltage", unit: "mV", value: 3000, category: "diagnostic" },
  { name: "linkquality", unit: "lqi", value: 120, category: "diagnostic" },
  { name: "temperature_calibration", unit: "°C", value: 0, category: "config" },
];

/** They are never shown, but take half of a real list. */
const OPTIONS = SENSORS.slice(0, 4).flatMap(({ name }) =>
  ["calibration", "precision"].map((option) => ({
    access: 2,
    description: `Sets the ${option} of the ${name}, from the device's next report on.`,
    label: `${name} ${option}`,
    name: `${name}_${option}`,
    property: `${name}_${option}`,
    type: "numeric",
  }))
);

export const nameOf = (device: number) => `Room ${device}`;
const addressOf = (device: number) => `0x00124b${device.toString(16).padStart(10, "0")}`;

function listed(device: number) {
  const exposes = SENSORS.map(({ name, unit, category }) => ({
    access: category === "config" ? 7 : 5,
    category,
    description: `The ${name} that the device has measured`,
    label: name,
    name,
    property: name,
    type: "numeric",
    unit,
  }));
  const clusters = { input: SENSORS.map(({ name }) => name), output: ["genOta"] };
  return {
    definition: {
      description: "Climate sensor",
      exposes,
      model: "CS-1",
      options: OPTIONS,
      vendor: "Example",
    },
    disabled: false,
    endpoints: { 1: { bindings: [], clusters, configured_reportings: [], scenes: [] } },
    friendly_name: nameOf(device),
    ieee_address: addressOf(device),
    interview_completed: true,
    network_address: device + 1,
    power_source: "Battery",
    supported: true,
    type: "EndDevice",
  };
}

function* messagesOf(device: number): Generator<[topic: string, payload: object]> {
  const [address, topic] = [addressOf(device), `zigbee2mqtt/${nameOf(device)}`];
  for (const { name, unit, category } of SENSORS) {
    const component = category === "config" ? "number" : "sensor";
    yield [`homeassistant/${component}/${address}/${name}/config`, {
      availability: [`${BRIDGE}/state`, `${topic}/availability`]
        .map((topic) => ({ topic, value_template: "{{ value_json.state }}" })),
      availability_mode: "all",
      default_entity_id: `${component}.room_${device}_${name}`,
      device: {
        identifiers: [`zigbee2mqtt_${address}`],
        manufacturer: "Example",
        model: "Climate sensor",
        model_id: "CS-1",
        name: nameOf(device),
        via_device: "zigbee2mqtt_bridge_0x00124bffffffffff",
      },
      device_class: name,
      enabled_by_default: true,
      entity_category: category,
      object_id: `room_${device}_${name}`,
      origin: { name: "Zigbee2MQTT", sw: "2.14.1", url: "https://www.zigbee2mqtt.io" },
      state_class: "measurement",
      state_topic: topic,
      unique_id: `${address}_${name}_zigbee2mqtt`,
      unit_of_measurement: unit,
      value_template: `{{ value_json["${name}"] }}`,
    }];
  }
  yield [`${topic}/availability`, ONLINE];
  yield [topic, Object.fromEntries(SENSORS.map(({ name, value }) => [name, value]))];
}

/** Returns the bytes of all payloads. */
export async function announceHouse(port: number, count: number): Promise<number> {
  using client = await WireClient.connected(port);
  const devices = Array.from({ length: count }, (_, i) => i);
  let bytes = 0;
  const retain = (topic: string, payload: object) => {
    const text = JSON.stringify(payload);
    bytes += text.length;
    return published(client, topic, text, { retain: true });
  };
  await retain(`${BRIDGE}/state`, ONLINE);
  await retain(`${BRIDGE}/devices`, devices.map(listed));
  for (const message of devices.values().flatMap(messagesOf)) await retain(...message);
  return bytes;
}
