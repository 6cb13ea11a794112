/** A house of 60 devices with a day of history. Three fire, three are dead, and two have a low battery. */
import { HOUR, InProcessServer, SECOND, type Sent } from "../support/server.ts";

export const WORST = {
  firing: ["freezer", "sink_leak", "cellar_climate"],
  dead: ["pond_pump", "attic_climate", "guest_room_climate"],
  low: ["bathroom_climate", "mailbox"],
};

const ROOMS = "attic bathroom bedroom cellar garage guest_room hall kitchen nursery office";
const CLIMATES = [
  ...ROOMS.split(" ").map((room) => `${room}_climate`),
  ...Array.from({ length: 39 }, (_, i) => `valve_${i + 10}`),
];
const DOORS = ["back_door", "front_door", "mailbox"];
const PLUGS = ["boiler", "dishwasher", "dryer", "fridge", "pond_pump", "washer"];

const HOURS = 24;
/** The dead devices stop after this hour. */
const LAST_HOUR_OF_DEAD = 14;

function readings(hour: number): Sent[] {
  const wave = (i: number, size: number) => Math.round(10 * size * Math.sin(hour / 4 + i)) / 10;
  const isEnd = hour >= HOURS - 1;
  const zigbee = (name: string, i: number, values: object): Sent => [
    `zigbee2mqtt/${name}`,
    { ...values, battery: WORST.low.includes(name) ? 7 : 100 - i * 7 % 45, linkquality: 80 },
  ];
  const all = [
    ...CLIMATES.map((name, i) =>
      zigbee(name, i, {
        temperature: 20 + wave(i, 2),
        humidity: name === "cellar_climate" && isEnd ? 86 : 48 + Math.round(wave(i + 2, 6)),
      })
    ),
    ...DOORS.map((name, i) => zigbee(name, i, { contact: (hour + 2 * i) % 11 > 2 || isEnd })),
    zigbee("freezer", 1, { temperature: isEnd ? -8.9 : -19 + wave(0, 1) }),
    zigbee("sink_leak", 2, { water_leak: hour === 17 || hour === HOURS }),
    ...PLUGS.map((name, i): Sent => [
      `tele/${name}/SENSOR`,
      { ENERGY: { Power: Math.round(90 + wave(i, 60)), Voltage: 230 } },
    ]),
  ];
  return all.filter(([topic]) =>
    hour <= LAST_HOUR_OF_DEAD || !WORST.dead.includes(topic.split("/")[1])
  );
}

export async function sixtyDevices(): Promise<InProcessServer> {
  const site = new InProcessServer({
    editsFile: "edits.yaml",
    ingest: `routes:
  - filter: zigbee2mqtt/+
    table: zigbee
    columns: {temperature: REAL, humidity: REAL, battery: REAL, contact: INTEGER, water_leak: INTEGER}
  - {filter: tele/+/SENSOR, table: plugs, columns: {power: {from: ENERGY.Power, type: REAL}}}`,
    alerts: `rules:
  warm: {table: zigbee, topic: zigbee2mqtt/freezer, value: temperature, above: -12, title: Too warm}
  damp: {table: zigbee, value: humidity, above: 80, title: Too damp}
  leak: {table: zigbee, value: water_leak, equals: 1, title: Water leak}`,
    more: `values:
  - {topic: zigbee2mqtt/+, field: temperature, unit: °C}
  - {topic: zigbee2mqtt/+, field: humidity, unit: "%"}
  - {topic: zigbee2mqtt/+, field: contact, labels: {true: closed, false: open}}
  - {topic: tele/+/SENSOR, field: ENERGY.Power, unit: W}`,
  });
  const named = Deno.readTextFileSync(site.file).replace("id: test", "id: house");
  Deno.writeTextFileSync(site.file, named);
  await site.start();
  await site.publish(
    ...PLUGS.map((name): Sent => [`tele/${name}/LWT`, "Online", { retain: true }]),
  );
  for (let hour = 0; hour <= HOURS; hour++) {
    if (hour > 0) await site.time.leap(HOUR - 2 * SECOND);
    await site.publish(...readings(hour));
    if (hour === LAST_HOUR_OF_DEAD) {
      await site.publish(["tele/pond_pump/LWT", "Offline", { retain: true }]);
    }
    await site.time.pass(2 * SECOND);
  }
  return site;
}
