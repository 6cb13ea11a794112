/** Topics in the shapes of devices that publish one value on each, with the few that do not. */

export type Tree = readonly (readonly [topic: string, payload: string])[];

function below(start: string, payloads: Record<string, string>): Tree {
  return Object.entries(payloads).map(([end, payload]) => [`${start}/${end}`, payload]);
}

/** By the name of the table that is suggested for their single values. */
export const TREES: Record<string, Tree> = {
  n_values: below("N/c0619ab1f2e4", {
    "battery/512/ProductName": '{"value":"SmartShunt 500A/50mV"}',
    "battery/512/Soc": '{"value":87.5}',
    "battery/512/TimeToGo": '{"value":null}',
    "battery/512/Dc/0/Voltage": '{"value":52.31999969482422}',
    "pvinverter/20/Ac/Power": "",
    "settings/0/Settings/CGwacs/Hub4Mode": '{"max":3,"min":1,"value":1}',
    "system/0/Serial": '{"value":"c0619ab1f2e4"}',
    "system/0/Batteries": '{"value":[{"name":"House","soc":87.5,"voltage":52.3}]}',
  }),
  teslamate: below("teslamate/cars/1", {
    geofence: "Home",
    state: "asleep",
    version: "2026.38.7",
    battery_level: "71",
    outside_temp: "-3.5",
    locked: "true",
    shift_state: "",
    location: '{"latitude":54.32,"longitude":10.13}',
  }),
  evcc: below("evcc", {
    status: "online",
    loadpoints: "1",
    "site/grid/power": "-3491.5",
    "site/siteTitle": "My home",
    "loadpoints/1/mode": "pv",
    "loadpoints/1/charging": "false",
    "loadpoints/1/chargedEnergy": "1.2345e+05",
    "loadpoints/1/planTime": "",
  }),
  solar: below("solar", {
    "dtu/status": "online",
    "dtu/ip": "192.168.1.40",
    "ac/power": "412.3",
    "114182912345/name": "Balcony",
    "114182912345/0/yieldtotal": "318.204",
    "114182912345/status/reachable": "1",
    "114182912345/device/fwbuilddatetime": "2021-12-09 12:46:00",
  }),
  living_room: below("living-room", {
    status: "online",
    debug: "\x1b[0;36m[D][sensor:094]: 'Temperature': Sending state 21.40000 °C\x1b[0m",
    "sensor/temperature/state": "21.4",
    "sensor/humidity/state": "nan",
    "sensor/wifi_ssid/state": "attic",
    "binary_sensor/motion/state": "OFF",
    "light/lamp/state": '{"state":"ON","brightness":128}',
  }),
  homie: below("homie/boiler", {
    $homie: "4.0.0",
    $state: "ready",
    "$stats/uptime": "120",
    "tank/$properties": "temperature,heating",
    "tank/temperature": "58.5",
    "tank/temperature/$unit": "°C",
    "tank/heating": "true",
  }),
};
