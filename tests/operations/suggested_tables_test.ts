/** Pastes the tables that the page suggests into a real broker, for the devices of devices.md. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { INT32, sparkplug } from "../ingest/sparkplug.ts";
import { openDatabase } from "../support/database.ts";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

type Login = Parameters<FirstHour["ask"]>[0];
type Message = readonly [topic: string, payload: unknown];

const now = Date.now();
const uplink = (temperature: number) => ({
  end_device_ids: { device_id: "d", dev_eui: "0004A30B001C0530" },
  received_at: new Date(now).toISOString(),
  uplink_message: { f_cnt: 7, rx_metadata: [{ rssi: -97 }], decoded_payload: { temperature } },
});
const tasmota = (Power: number) => ({ Time: "1970-01-01T00:00:09", ENERGY: { Total: 1.5, Power } });
const shelly = (ts: number, relay: object) => ({
  src: "plus",
  method: "NotifyStatus",
  params: { ts, "switch:0": { id: 0, ...relay } },
});

/** The filter, the table, the first column of the rollup, and messages in which that is 20 and 22. */
const DEVICES: readonly (readonly [string, string, string, ...Message[]])[] = [
  [
    "zigbee2mqtt/+",
    "zigbee2mqtt",
    "temperature",
    ["zigbee2mqtt/Küche & Bad", { battery: 97, humidity: 40, temperature: 20, device: "x" }],
    ["zigbee2mqtt/hall", { temperature: 22, last_seen: "2026-07-01T10:00:00Z", time: 3 }],
    ["zigbee2mqtt/door", { contact: true, state: "LOCK" }],
  ],
  [
    "zigbee2mqtt/attic/+",
    "zigbee2mqtt_attic",
    "temperature",
    ["zigbee2mqtt/attic/east", { temperature: 20, state: "ON" }],
    ["zigbee2mqtt/attic/west", { temperature: 22 }],
  ],
  [
    "tele/+/SENSOR",
    "tasmota",
    "ENERGY_Power",
    ["tele/a/SENSOR", tasmota(20)],
    ["tele/b/SENSOR", tasmota(22)],
  ],
  [
    "+/events/rpc",
    "shelly",
    "apower",
    ["plus-a/events/rpc", shelly(2.4, { apower: 20 })],
    ["plus-b/events/rpc", shelly(now / 1_000, { apower: 22 })],
    ["plus-a/events/rpc", shelly(now / 1_000, { output: true })],
  ],
  [
    "shellies/+/relay/0/power",
    "shellies_relay_0_power",
    "payload",
    ["shellies/a/relay/0/power", 20],
    ["shellies/b/relay/0/power", 22],
  ],
  [
    "v3/+/devices/+/up",
    "lorawan",
    "temperature",
    ["v3/app@ttn/devices/a/up", uplink(20)],
    ["v3/app@ttn/devices/b/up", uplink(22)],
  ],
  [
    "spBv1.0/plant/#",
    "sparkplug_plant",
    "Oven_Temperature",
    ...["a", "b"].flatMap((device, i): Message[] => [
      [
        `spBv1.0/plant/DBIRTH/node/${device}`,
        sparkplug(now, { name: "Oven/Temperature", alias: 7, type: INT32 }),
      ],
      [`spBv1.0/plant/DDATA/node/${device}`, sparkplug(now, { alias: 7, int: 20 + 2 * i })],
    ]),
  ],
  [
    "kepware/+",
    "kepware",
    "v",
    ["kepware/a", { values: [{ id: "T", v: 20, t: now }, { id: "P", v: 22, t: now }] }],
  ],
  [
    "iotgateway",
    "iotgateway",
    "v",
    ...[["T", 20, true], ["P", 22, true], ["T", 0, false]].map((
      [id, v, q],
    ): Message => ["iotgateway", { timestamp: now, values: [{ id, v, q, t: now }] }]),
  ],
  [
    "ie/d/j/simatic/v1/+/dp/r/+/+",
    "siemens",
    "val",
    ...[20, 22].map((val): Message => [
      "ie/d/j/simatic/v1/s7c1/dp/r/press/default",
      { seq: val, vals: [{ id: `1${val}`, qc: 3, ts: new Date(now).toISOString(), val }] },
    ]),
  ],
  [
    "opcua/+",
    "opcua",
    "Value",
    ...[20, 22].map((Value): Message => [
      "opcua/a",
      { Messages: [{ DataSetWriterId: 1, Payload: { [`T${Value}`]: { Value } } }] },
    ]),
  ],
  [
    "rtl_433/+/events",
    "rtl_433_events",
    "temperature_C",
    ["rtl_433/pi/events", {
      model: "Bresser",
      id: 17,
      temperature_C: 20,
    }],
    ["rtl_433/pi/events", { model: "Nexus", id: 17, channel: 2, temperature_C: 22 }],
  ],
  ["probe/+", "probe", "t", ["probe/a", { t: 20 }], ["probe/b", { t: 22 }]],
  ["senml/+", "senml", "v", ["senml/a", [{ bn: "urn:1:", n: "T", v: 20 }, { n: "P", v: 22 }]]],
  ["telegraf/+", "telegraf", "fields_temp", [
    "telegraf/a",
    "air,room=a temp=20\nair,room=b temp=22",
  ]],
  [
    "sessions/+",
    "history_sessions",
    "value",
    ["sessions/a: 'b'", { "温度": 20, "": { "a.b": 1 }, 'a"b': 2 }],
    ["sessions/<b>", { "温度": 22 }],
  ],
];

const OTHERS: readonly Message[] = [
  ["zigbee2mqtt/bridge/state", { state: "online" }],
  ["zigbee2mqtt/door/set", { state: "UNLOCK" }],
  ["tele/a/STATE", { Time: "1970-01-01T00:00:09", Heap: 25 }],
  ["shellies/a/relay/0/energy", 500],
];

async function publishAll(hour: FirstHour, login: Login, messages: readonly Message[]) {
  for (const [topic, payload] of messages) {
    const isRaw = typeof payload === "string" || payload instanceof Uint8Array;
    await hour.publish(login, topic, isRaw ? payload : JSON.stringify(payload));
  }
}

async function read(hour: FirstHour, login: Login, route: string, query = {}) {
  const answer = await hour.ask(login, `/v1/operations/${route}?${new URLSearchParams(query)}`);
  assert.match(answer, /^200 /);
  return JSON.parse(answer.slice(4));
}

/** Adds a suggestion to the end of the file, as the page shows it. */
function paste(hour: FirstHour, { yaml, existing_routes }: Record<string, string>): void {
  hour.edit((text) => text + (existing_routes ? yaml.replace("ingest:\n  routes:\n", "") : yaml));
}

Deno.test("each suggested table takes effect by a reload, and has a rollup by device", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  const messages = [...OTHERS, ...DEVICES.flatMap(([, , , ...messages]) => messages)];
  await publishAll(hour, device, messages);
  const routes = [];
  for (const [filter, table, , [topic]] of DEVICES) {
    const suggestion = await read(hour, operator, "messages/suggestion", { topic });
    const [route] = parse(suggestion.yaml).ingest.routes;
    assert.deepEqual([route.filter, route.table, route.retention_period], [filter, table, "30d"]);
    assert.equal(route.rollups[0].retention_period, "400d");
    routes.push(route);
    paste(hour, suggestion);
    assert.doesNotMatch(await hour.reload(), /WARN|ERROR/, suggestion.yaml);
    assert.deepEqual((await read(hour, operator, "messages/last", { topic })).tables, [table]);
  }
  await publishAll(hour, device, messages);
  for (const [i, [, table, column]] of DEVICES.entries()) {
    const { by, values } = routes[i].rollups[0];
    assert.equal(values[0].replace(".", "_"), column);
    const query = { by: by.join(), values: column, every: "1d", from: "-365d" };
    const { rows } = await until(`the rollup of ${table}`, async () => {
      const answer = await read(hour, operator, `ingest/${table}/series`, query);
      return answer.source === `${table}_hourly` && answer;
    });
    const means = rows.map((row: Record<string, number>) => row[`${column}_avg`]);
    assert.deepEqual(means.sort(), [20, 22], table);
    assert.deepEqual((await read(hour, operator, `ingest/${table}/misfits`)).misfits, [], table);
  }
  for (const [topic] of OTHERS) {
    assert.deepEqual((await read(hour, operator, "messages/last", { topic })).tables, [], topic);
  }
  const again = await read(hour, operator, "messages/suggestion", { topic: "tele/a/SENSOR" });
  assert.match(again.yaml, /table: tasmota2\n/);
});

Deno.test("a broker without a file keeps its data and its tables with the suggested file", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const variables = { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret", SAGUIN_INGEST: "old/#:old" };
  await hour.start("", variables);
  await publishAll(hour, login, [["old/a", 1], ["home/hall", 20]]);
  const { yaml } = await read(hour, login, "messages/suggestion", { topic: "home/hall" });
  assert.equal(parse(yaml).ingest.routes[0].table, "home", "programs take the first route");
  const { configuration } = (await read(hour, login, "me")).files;
  Deno.writeTextFileSync(configuration, yaml);
  await hour.start(`-c ${configuration}`, variables);
  await publishAll(hour, login, [["old/a", 2], ["home/bath", 22]]);
  assert.equal((await read(hour, login, "ingest/old")).returned, 2);
  assert.equal((await read(hour, login, "ingest/home")).returned, 1);

  // The database still has the table and its rollup, whose columns cannot change.
  await hour.start("", variables);
  await hour.publish(login, "home/hall", '{"lux":3}');
  const later = await read(hour, login, "messages/suggestion", { topic: "home/hall" });
  assert.match(later.yaml, /table: home2\n/);
});

Deno.test("the suggestion for a retained topic adds its key, which a reload applies", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const variables = { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret" };
  const suggest = () => read(hour, login, "messages/suggestion", { topic: "home/hall" });
  await hour.start("", variables);
  {
    using client = await WireClient.connected(hour.port, login);
    await client.publish({ topic: "home/hall", payload: "20", qos: 0, retain: true });
    await client.publish({ topic: "done", payload: "1", qos: 1, packetId: 1, retain: true });
    await client.expectPuback(1);
  }
  const { yaml } = await suggest();
  assert.deepEqual(parse(yaml).broker, { retained: { qos0_commit_interval: "30s" } });
  hour.write("saguin.yaml", "broker: {log_level: info}\n");
  await hour.start("-c saguin.yaml", variables);
  const beside = await suggest();
  assert.deepEqual(
    [parse(beside.yaml).broker, beside.retained_key],
    [undefined, {
      in_yaml: false,
    }],
  );
  hour.edit(() => yaml);
  assert.doesNotMatch(await hour.reload(), /WARN|ERROR/);
  assert.equal((await suggest()).retained_key, null);
});

Deno.test("a broker that stores only in memory is told to add a database", async () => {
  await using hour = new FirstHour();
  const login = { userName: "ada", password: "secret" };
  const variables = { SAGUIN_USER: "ada", SAGUIN_PASSWORD: "secret" };
  hour.write("saguin.yaml", "broker: {storage: {providers: {ram: {type: memory}}}}\n");
  await hour.start("-c saguin.yaml", variables);
  await hour.publish(login, "home/hall", "20");
  const suggestion = await read(hour, login, "messages/suggestion", { topic: "home/hall" });
  assert.deepEqual(suggestion.database, { name: "tables", is_new: true });
  paste(hour, suggestion);
  hour.edit((text) =>
    text.replace("providers: {", "default: ram, providers: {tables: {type: sqlite}, ")
  );
  await hour.start("-c saguin.yaml", variables);
  await hour.publish(login, "home/hall", "22");
  assert.equal((await read(hour, login, "ingest/home")).returned, 1);
});

Deno.test("the estimate of the disk is near what rows and hours take in SQLite", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  await hour.start("-c saguin.yaml");
  const [topic, rows] = ["home/kitchen", 1_000];
  const reading = (i: number) =>
    JSON.stringify({ ts: now - i * 3_600_000, battery: 97, humidity: 40.25, temperature: 21.53 });
  await hour.publish(device, topic, reading(0));
  const suggestion = await read(hour, operator, "messages/suggestion", { topic });
  paste(hour, suggestion);
  await hour.reload();
  using client = await WireClient.connected(hour.port, device);
  for (let i = 1; i < rows; i++) await client.publish({ topic, payload: reading(i) });
  await client.publish({ topic, payload: reading(0), qos: 1, packetId: 1 });
  await client.expectPuback(1);
  // A read ends the wait for qos0_commit_interval, which holds back the rollup too.
  await read(hour, operator, "ingest/home");
  using database = openDatabase(`${hour.directory}/saguin-data/saguin.db`, { readOnly: true });
  const one = (sql: string) => Object.values(database.prepare(sql).get()!)[0] as number;
  await until("the rollup", () => one("SELECT count(*) FROM home_hourly") === rows);
  for (
    const [table, estimate] of [
      ["home", suggestion.table_bytes / suggestion.messages_per_day / 30],
      ["home_hourly", suggestion.rollup_bytes / 24 / 400],
    ]
  ) {
    const bytes = one(`SELECT sum(pgsize) FROM dbstat JOIN sqlite_schema USING (name)
      WHERE tbl_name = '${table}'`) / rows;
    assert.ok(estimate > 0.8 * bytes && estimate < 1.4 * bytes, `${table}: ${estimate}, ${bytes}`);
  }
});
