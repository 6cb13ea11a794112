/** The messages with which real producers announce devices, and the list that comes of them. */
import type { InProcessServer, Sent } from "../../support/server.ts";
import { until } from "../../support/wait.ts";

export const retained = (
  topic: string,
  payload: unknown,
): Sent => [topic, payload, { retain: true }];

/** One entity of Home Assistant's discovery, on the topic `lab/DEVICE` unless `keys` name another. */
export function entity(platform: string, device: string, field: string, keys = {}): Sent {
  return retained(`homeassistant/${platform}/${device}/${field}/config`, {
    name: field,
    stat_t: `lab/${device}`,
    val_tpl: `{{ value_json.${field} }}`,
    dev: { ids: [device], name: device.toUpperCase() },
    ...keys,
  });
}

export const sensor = (device: string, field: string, unit: string, keys = {}) =>
  entity("sensor", device, field, { unit_of_meas: unit, ...keys });

export const numeric = (name: string, unit?: string, more = {}) => (
  { type: "numeric", name, property: name, access: 1, unit, ...more }
);

export const binary = (name: string, on = true) => (
  { type: "binary", name, property: name, access: 1, value_on: on, value_off: !on }
);

export const BATTERY = numeric("battery", "%", { category: "diagnostic" });

export function zigbeeList(devices: Record<string, unknown[]>): Sent {
  const list = Object.entries(devices).map(([name, exposes], i) => (
    { ieee_address: `0x${i + 1}`, friendly_name: name, type: "EndDevice", definition: { exposes } }
  ));
  return retained("zigbee2mqtt/bridge/devices", list);
}

export function tasmota(topic: string, mac: string, sensors: object, keys = {}): Sent[] {
  const config = {
    ...{ dn: "Tasmota", mac, t: topic, ft: "%prefix%/%topic%/", tp: ["cmnd", "stat", "tele"] },
    ...{ ofln: "Offline", onln: "Online", state: ["OFF", "ON"], rl: [0, 0], dslp: 0, ...keys },
  };
  return [
    retained(`tasmota/discovery/${mac}/config`, config),
    retained(`tasmota/discovery/${mac}/sensors`, { sn: sensors, ver: 1 }),
  ];
}

export const listed = (server: InProcessServer, query = "") =>
  until("the devices", async () => {
    // A long list is kept for a while, by the clock of the broker.
    server.time.passAtOnce(1);
    const answer = await server.answer(`devices?limit=1000&${query}`);
    return !answer.loading && answer.rows;
  });

/** Returns a line as its state and its values. A folded value is in brackets. */
export function lineText({ state, values }): string {
  const texts = values.map(({ name, value, unit, label, diagnostic }) => {
    const text = `${name}=${value}${unit ?? ""}${label ? `/${label}` : ""}`;
    return diagnostic ? `[${text}]` : text;
  });
  return [state, ...texts].join(" ");
}

export async function linesByName(server: InProcessServer, query = "") {
  return Object.fromEntries((await listed(server, query)).map((row) => [row.name, lineText(row)]));
}
