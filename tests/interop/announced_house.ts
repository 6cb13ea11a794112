/** A healthy house of 60 devices. All but four announce themselves, as their firmware would. */
import type { Sent } from "../support/server.ts";

interface HouseDevice {
  /** The name of its line. */
  readonly name: string;
  readonly announcements: readonly Sent[];
  /** Its status, which is always retained. */
  readonly status: readonly Sent[];
  /** The first has a main value. */
  readonly readings: readonly Sent[];
}

export const retained = (
  topic: string,
  payload: unknown,
): Sent => [topic, payload, { retain: true }];

// ---------------------------------------------------------------------------------- Zigbee2MQTT

interface Expose {
  readonly property: string;
  readonly label: string;
  readonly unit?: string;
  readonly category?: "diagnostic" | "config";
  readonly value_on?: boolean | string;
  readonly value_off?: boolean | string;
  /** Home Assistant's class, which the list of devices does not have. */
  readonly deviceClass?: string;
  readonly reading: number | boolean | string;
}

function numeric(property: string, unit: string, reading: number, more = {}): Expose {
  const label = property[0].toUpperCase() + property.slice(1).replaceAll("_", " ");
  return { property, label, unit, reading, deviceClass: property, ...more };
}

function binary(property: string, label: string, deviceClass: string, on = true): Expose {
  return { property, label, deviceClass, value_on: on, value_off: !on, reading: !on };
}

const LINK = numeric("linkquality", "lqi", 84, { category: "diagnostic", deviceClass: undefined });
const BATTERY = numeric("battery", "%", 91, { category: "diagnostic" });

const MODELS = {
  climate: [
    BATTERY,
    numeric("temperature", "°C", 21.5),
    numeric("humidity", "%", 48),
    numeric("voltage", "mV", 2_900, { category: "diagnostic" }),
    LINK,
  ],
  door: [BATTERY, binary("contact", "Contact", "door", false), LINK],
  leak: [
    BATTERY,
    binary("water_leak", "Water leak", "moisture"),
    { ...binary("battery_low", "Battery low", "battery"), category: "diagnostic" },
    LINK,
  ],
  smoke: [BATTERY, binary("smoke", "Smoke", "smoke"), LINK],
  motion: [BATTERY, binary("occupancy", "Occupancy", "occupancy"), LINK],
  plug: [
    { property: "state", label: "State", value_on: "ON", value_off: "OFF", reading: "ON" },
    numeric("power", "W", 35),
    numeric("energy", "kWh", 12.4),
    LINK,
  ],
} satisfies Record<string, Expose[]>;

const PLACES: Record<keyof typeof MODELS, string> = {
  climate: "attic bathroom bedroom cellar garage guest hall kitchen lounge nursery office pantry",
  door: "back balcony cellar front garage garden shed terrace",
  leak: "bath boiler sink washer",
  smoke: "hall landing",
  motion: "drive hall landing porch stairs",
  plug: "aquarium desk lamp printer radio router television",
};

const ZIGBEE = Object.entries(PLACES).flatMap(([model, places]) =>
  places.split(" ").map((place) => ({ model, name: `${place}_${model}` }))
).map(({ model, name }, i) => ({
  model,
  name,
  address: `0x00158d00000a${(0x1000 + i).toString(16)}`,
  exposes: MODELS[model] as Expose[],
}));

type ZigbeeDevice = typeof ZIGBEE[number];

function listed({ deviceClass: _, reading, ...expose }: Expose): object {
  const type = typeof reading === "number" ? "numeric" : "binary";
  const entry = { ...expose, name: expose.property, type, access: 1 };
  return expose.property === "state"
    ? { type: "switch", features: [{ ...entry, access: 7 }] }
    : entry;
}

function discovered({ name, address }: ZigbeeDevice, expose: Expose): Sent {
  const { property, unit, category, deviceClass, value_on, value_off } = expose;
  const isSwitch = property === "state";
  const component = isSwitch ? "switch" : unit ? "sensor" : "binary_sensor";
  return retained(`homeassistant/${component}/${address}/${property}/config`, {
    availability: ["bridge/state", `${name}/availability`].map((topic) => (
      { topic: `zigbee2mqtt/${topic}`, value_template: "{{ value_json.state }}" }
    )),
    availability_mode: "all",
    device: { identifiers: [`zigbee2mqtt_${address}`], name },
    device_class: deviceClass,
    entity_category: category,
    name: isSwitch ? null : deviceClass ? undefined : expose.label,
    command_topic: isSwitch ? `zigbee2mqtt/${name}/set` : undefined,
    payload_on: value_on,
    payload_off: value_off,
    state_class: unit && (property === "energy" ? "total_increasing" : "measurement"),
    state_topic: `zigbee2mqtt/${name}`,
    unique_id: `${address}_${property}_zigbee2mqtt`,
    unit_of_measurement: unit,
    value_template: `{{ value_json["${property}"] }}`,
  });
}

/** Returns a message of a Zigbee device, with the fields that differ from its healthy ones. */
export function zigbeeReading(name: string, fields: object = {}): Sent {
  const { exposes } = ZIGBEE.find((each) => each.name === name)!;
  const healthy = Object.fromEntries(exposes.map(({ property, reading }) => [property, reading]));
  return [`zigbee2mqtt/${name}`, { ...healthy, ...fields }];
}

/** Every second device is also announced in Home Assistant's way. */
function zigbee(device: ZigbeeDevice, i: number): HouseDevice {
  const { name, exposes } = device;
  return {
    name,
    announcements: i % 2 === 0 ? exposes.map((expose) => discovered(device, expose)) : [],
    status: [retained(`zigbee2mqtt/${name}/availability`, { state: "online" })],
    readings: [zigbeeReading(name)],
  };
}

const ZIGBEE_BRIDGE = [
  retained("zigbee2mqtt/bridge/state", { state: "online" }),
  retained("zigbee2mqtt/bridge/devices", [
    { type: "Coordinator", friendly_name: "Coordinator", ieee_address: "0x00124b0000000001" },
    ...ZIGBEE.map(({ model, name, address, exposes }) => ({
      type: model === "plug" ? "Router" : "EndDevice",
      power_source: model === "plug" ? "Mains (single phase)" : "Battery",
      friendly_name: name,
      ieee_address: address,
      disabled: false,
      supported: true,
      interview_completed: true,
      definition: { model, vendor: "Example", exposes: exposes.map(listed), options: [] },
    })),
  ]),
];

// -------------------------------------------------------------------------------------- Tasmota

function tasmota(name: string, i: number, sleeps = false): HouseDevice {
  const [topic, mac] = [`tasmota_C0FF${10 + i}`, `020000C0FF${10 + i}`];
  const Time = "2026-03-01T12:00:00";
  const sensors = sleeps
    ? { Time, DS18B20: { Id: "01A2", Temperature: 9.5 }, TempUnit: "C" }
    : { Time, ENERGY: { Total: 310.2, Today: 0.8, Power: 120 + i, Voltage: 231, Current: 0.52 } };
  const config = {
    dn: name,
    fn: [name, null],
    hn: topic,
    mac,
    md: "Generic",
    ofln: "Offline",
    onln: "Online",
    state: ["OFF", "ON", "TOGGLE", "HOLD"],
    t: topic,
    ft: "%prefix%/%topic%/",
    tp: ["cmnd", "stat", "tele"],
    rl: [sleeps ? 0 : 1, 0],
    so: { 4: 0 },
    lt_st: 0,
    dslp: Number(sleeps),
    ver: 1,
  };
  return {
    name,
    announcements: [
      retained(`tasmota/discovery/${mac}/config`, config),
      retained(`tasmota/discovery/${mac}/sensors`, { sn: sensors, ver: 1 }),
    ],
    status: [retained(`tele/${topic}/LWT`, sleeps ? "Offline" : "Online")],
    readings: [
      [`tele/${topic}/SENSOR`, sensors],
      [`tele/${topic}/STATE`, {
        Time,
        ...!sleeps && { POWER: "ON" },
        Wifi: { RSSI: 70, Signal: -65 },
      }],
    ],
  };
}

// -------------------------------------------------------------------------------------- ESPHome

type Entity = readonly [name: string, reading: string, keys: object];

const measures = (dev_cla: string, unit_of_meas: string) => (
  { dev_cla, unit_of_meas, stat_cla: "measurement" }
);

function esphome(name: string, ...own: Entity[]): HouseDevice {
  const node = name.toLowerCase().replaceAll(" ", "-");
  const signal: Entity = ["Signal", "-67", {
    ...measures("signal_strength", "dBm"),
    ent_cat: "diagnostic",
  }];
  const entities = [...own, signal].map(([label, reading, keys]) => {
    const component = reading === "OFF" ? "binary_sensor" : "sensor";
    const id = label.toLowerCase().replaceAll(" ", "_");
    const topic = `${node}/${component}/${id}/state`;
    const announcement = retained(`homeassistant/${component}/${node}/${id}/config`, {
      ...keys,
      name: label,
      stat_t: topic,
      avty_t: `${node}/status`,
      uniq_id: `ESP${component}${id}`,
      dev: { ids: `esp-${node}`, name, mf: "Espressif" },
    });
    return { announcement, reading: retained(topic, reading) };
  });
  return {
    name,
    announcements: entities.map(({ announcement }) => announcement),
    status: [retained(`${node}/status`, "online")],
    readings: entities.map(({ reading }) => reading),
  };
}

// --------------------------------------------------------------------------------------- others

/** It has one announcement for all its values, counts in tenths of a degree, and has no status. */
const HEAT_PUMP: HouseDevice = {
  name: "Heat pump <b>",
  announcements: [retained("homeassistant/device/heat_pump/config", {
    dev: { ids: "hp-1", name: "Heat pump <b>" },
    o: { name: "example" },
    stat_t: "heating/pump",
    cmps: {
      flow: {
        p: "sensor",
        name: "Flow",
        uniq_id: "hp-flow",
        ...measures("temperature", "°C"),
        val_tpl: "{{ value_json.flow / 10 }}",
      },
      power: {
        p: "sensor",
        uniq_id: "hp-power",
        ...measures("power", "W"),
        val_tpl: "{{ value_json.watts }}",
      },
    },
  })],
  status: [],
  readings: [["heating/pump", { flow: 352, watts: 900 }]],
};

function unannounced(name: string, reading: Sent, ...status: Sent[]): HouseDevice {
  return { name, announcements: [], status, readings: [reading] };
}

const PLUGS = "Boiler,Dishwasher,Dryer,Freezer,Fridge,Kettle,Oven,Pond pump,Washer".split(",");
const TEMPERATURE: Entity = ["Temperature", "18.5", measures("temperature", "°C")];

export const DEVICES: readonly HouseDevice[] = [
  ...ZIGBEE.map(zigbee),
  ...PLUGS.map((name, i) => tasmota(name, i)),
  tasmota("Compost", PLUGS.length, true),
  esphome("Cistern", ["Level", "63.5", { unit_of_meas: "%", stat_cla: "measurement" }]),
  esphome("Office air", ["CO2", "640", measures("carbon_dioxide", "ppm")], TEMPERATURE),
  esphome("Greenhouse", TEMPERATURE, ["Humidity", "71", measures("humidity", "%")]),
  esphome("Sump", ["Flooded", "OFF", { dev_cla: "moisture" }]),
  esphome("Beehive", TEMPERATURE, ["Battery", "3.9", measures("battery", "V")]),
  esphome("Sauna", TEMPERATURE),
  esphome("Wine rack", TEMPERATURE),
  HEAT_PUMP,
  unannounced("soil", ["garden/soil", { moisture: 31 }]),
  unannounced("rain", ["weather/rain", { millimetres: 2.5 }]),
  unannounced("gas_meter", ["meters/gas_meter", { total: 4_211.7 }]),
  unannounced(
    "workshop",
    ["workshop/climate", { temperature: 14 }],
    retained("workshop/status", "online"),
  ),
];

export const READINGS = DEVICES.flatMap(({ readings }) => readings);

/** What the devices send when they start. */
export const GREETINGS = [
  ...ZIGBEE_BRIDGE,
  ...DEVICES.flatMap(({ announcements, status }) => [...announcements, ...status]),
];
