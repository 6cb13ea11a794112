/** Payloads in the shapes of real devices, with the cells or the misfit that each must give. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { columnsOf, type IngestTable } from "../../src/config/ingest/table.ts";
import { TableCounts } from "../../src/ingest/table_counts.ts";
import { systemClock } from "../../src/platform/time/clock.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import type { Provider } from "../../src/storage/contract.ts";
import { accepted, LEAST, load } from "../config/support.ts";
import { message } from "../storage/conformance/subject.ts";

/** Every payload arrives at this time, which is 12:00 in Berlin. */
const NOW = Date.UTC(2026, 6, 1, 10);
const latin1 = (text: string) => Buffer.from(text, "latin1");
const time = (keys: string) => `t: {type: TIMESTAMP, ${keys}}`;
const BERLIN = time("time_zone: Europe/Berlin");
const TIME = "t: TIMESTAMP";
const SINGLE = "number: {type: REAL, from: payload}, text: {type: TEXT, from: payload}";

/** A misfit is written as its column, its kind and the setting that it suggests. */
type Sample = readonly [
  device: string,
  columns: string,
  payload: string | Uint8Array,
  cells: readonly (string | number | null)[],
  misfit?: string,
];

// deno-fmt-ignore
export const SAMPLES: readonly Sample[] = [
  ["Tasmota energy", "ENERGY.Power: REAL, ENERGY.Total: REAL", '{"ENERGY":{"Total":3.185,"Power":56}}', [56, 3.185]],
  ["Tasmota time", "Time: TIMESTAMP", '{"Time":"2026-07-01T12:00:00"}', [null], "Time no_zone time_zone: UTC"],
  ["Tasmota in summer", BERLIN, '{"t":"2026-07-01T12:00:00"}', [NOW]],
  ["Tasmota in winter", BERLIN, '{"t":"2026-01-01T12:00:00"}', [Date.UTC(2026, 0, 1, 11)]],
  ["Tasmota in the repeated hour", BERLIN, '{"t":"2026-10-25T02:30:00"}', [Date.UTC(2026, 9, 25, 0, 30)]],
  ["Tasmota without NTP", BERLIN, '{"t":"1970-01-01T01:00:09"}', [9000], "t far_time null"],
  ["Tasmota with a failed probe", "DS.Temperature: REAL, Heap: INTEGER", '{"DS":{"Temperature":nan},"Heap":26}', [null, 26], "DS_Temperature not_finite null"],
  ["Tasmota with two channels", "ENERGY.Power: REAL", '{"ENERGY":{"Power":[12,30]}}', [null], "ENERGY_Power nested from: 'ENERGY.Power[0]'"],
  ["Tasmota's Will", "Power: REAL", "Offline", [null], "doc not_an_object columns: {payload: TEXT}"],
  ["Zigbee2MQTT sensor", "temperature: REAL, battery: INTEGER, voltage: REAL", '{"battery":97,"temperature":21.37,"voltage":null}', [21.37, 97, null]],
  ["Zigbee2MQTT contact", "contact: INTEGER, c: {type: TEXT, from: contact}", '{"contact":false}', [0, "false"]],
  ["Zigbee2MQTT last_seen", "last_seen: TIMESTAMP", '{"last_seen":"2026-07-01T12:00:00+02:00"}', [NOW]],
  ["Zigbee2MQTT light", "color: TEXT", '{"color": {"x": 0.460, "1": "a b"}}', ['{"x":0.460,"1":"a b"}']],
  ["Zigbee2MQTT switch", "state: INTEGER", '{"state":"ON"}', [null], "state not_a_number type: TEXT"],
  ["Shelly RPC", `params.ts: TIMESTAMP, w: {type: REAL, from: 'params.switch:0.apower'}`, '{"params":{"ts":1782900000.25,"switch:0":{"apower":8.9}}}', [NOW + 250, 8.9]],
  ["Shelly after waking", "params.ts: TIMESTAMP", '{"params":{"ts":2.41}}', [null], "params_ts not_an_epoch type: REAL"],
  ["Shelly of the first generation", "payload: REAL", "48.20", [48.2]],
  ["Shelly with a wrong path", "apower: REAL", '{"params":{"switch:0":{"apower":8.9}}}', [null], `doc other_path from: 'params["switch:0"].apower'`],
  ["ESPHome nan", "payload: REAL", "nan", [null], "payload not_finite null"],
  ["ESPHome version", "payload: TEXT", "2024.10", ["2024.10"]],
  ["ESPHome tag", "payload: TEXT", "12345E67", ["12345E67"]],
  ["ESPHome zeros", "payload: TEXT", "007", ["007"]],
  ["SIM number as text", "iccid: TEXT", '{"iccid":89000000001234567891}', ["89000000001234567891"]],
  ["a counter of 64 bits", "n: INTEGER", '{"n":9007199254740993}', ["9007199254740993"]],
  ["The Things Stack", "received_at: TIMESTAMP, uplink_message.decoded_payload.t: REAL, rssi: {type: INTEGER, from: 'uplink_message.rx_metadata[0].rssi'}", '{"received_at":"2026-07-01T10:00:00.123456789Z","uplink_message":{"decoded_payload":{"t":4.5},"rx_metadata":[{"rssi":-97}]}}', [NOW + 123, 4.5, -97]],
  ["ChirpStack", "time: TIMESTAMP, deviceInfo.devEui: TEXT, object.level: REAL", '{"time":"2026-07-01T10:00:00.5+00:00","deviceInfo":{"devEui":"0004e30000001234"},"object":{"level":61}}', [NOW + 500, "0004e30000001234", 61]],
  ["Victron", "value: TEXT", '{"value": 52.31999969482422}', ["52.31999969482422"]],
  ["Victron without a value", "value: REAL", '{"value": null}', [null]],
  ["TeslaMate's text", SINGLE, "Home", [null, "Home"]],
  ["TeslaMate's flag", SINGLE, "true", [1, "true"]],
  ["TeslaMate's cleared topic", SINGLE, "", [null, ""]],
  ["TeslaMate's location", SINGLE, '{"latitude":54.3}', [null, null]],
  ["Signal K's position", "value: REAL, value.latitude: REAL", '{"value":{"latitude":54.3}}', [null, 54.3]],
  ["OwnTracks", "tst: TIMESTAMP, lat: REAL", '{"_type":"location","tst":1782900000,"lat":-33.5}', [NOW, -33.5]],
  ["Telegraf JSON", "timestamp: TIMESTAMP, fields.used: REAL", '{"fields":{"used":1e3},"timestamp":1782900000000000000}', [NOW, 1000]],
  ["Telegraf line protocol", "v: REAL", "pump,site=a v=21.5", [null], "doc influx payload: influx"],
  ["SenML", "v: REAL", '[{"bn":"pump:","n":"volt","v":230.5}]', [null], "doc senml payload: senml"],
  ["Kepware", "v: REAL", '{"timestamp":1,"values":[{"id":"T","v":3}]}', [null], "doc array each: values"],
  ["an array of readings", "v: REAL", '[{"v":3},{"v":4}]', [null], "doc array each: payload"],
  ["OPC UA null time", TIME, '{"t":"0001-01-01T00:00:00Z"}', [-62_135_596_800_000], "t far_time null"],
  ["rtl_433", BERLIN, '{"t":"2026-07-01 12:00:00"}', [NOW]],
  ["rtl_433 with an offset", TIME, '{"t":"2026-07-01T12:00:00+0200"}', [NOW]],
  ["Python isoformat", time("time_zone: UTC"), '{"t":"2026-07-01T10:00:00.250000"}', [NOW + 250]],
  ["Python NaN", "temp: REAL, hum: REAL, payload: TEXT", '{"temp": 21.5, "hum": NaN}', [21.5, null, '{"temp": 21.5, "hum": NaN}'], "hum not_finite null"],
  ["Python Infinity", "a: REAL, b: REAL, s: TEXT", '{"a": -Infinity, "b": 2, "s": "NaN \\" inf"}', [null, 2, 'NaN " inf'], "a not_finite null"],
  ["Python str(dict)", "temp: REAL", "{'temp': 21.5}", [null], "doc invalid_json null"],
  ["Node-RED with NaN", "payload.a: REAL, n: TEXT", '{"payload":{"a":1,"b":NaN},"n":1.50}', [1, "1.50"]],
  ["an array with inf", "x: {type: REAL, from: '[1]'}", "[inf, 2.5]", [2.5]],
  ["a C string", "temp: REAL", '{"temp":21.5}\0', [21.5]],
  ["a Latin-1 degree sign", "temp: REAL, unit: TEXT, room: TEXT", latin1('{"temp":21.5,"unit":"\xb0C","room":"K\xc3\xbcche"}'), [21.5, "°C", "Küche"], "doc latin1 null"],
  ["Latin-1 keeps payload_b64", "payload_b64: TEXT", latin1('{"u":"\xb0"}'), ["eyJ1IjoisCJ9"], "doc latin1 null"],
  ["binary", "temp: REAL", Uint8Array.of(0xa1, 0x61, 0x61, 0x01), [null], "doc binary payload: cbor"],
  ["a byte order mark", "temp: REAL", '\u{feff}{"temp":"21.5"}', [21.5]],
  ["a decimal comma", "temp: REAL", '{"temp":"21,5"}', [null], "temp decimal_comma decimal: comma"],
  ["an overflow", "a: REAL, b: INTEGER", '{"a":1e999999,"b":3,"c":-1e-999999,"d":"1e999999"}', [null, 3], "a not_finite null"],
  ["PHP escapes", "x: {type: REAL, from: m³/h}", '{"m\\u00B3\\/h":4}', [4]],
  ["Go's escapes", "x: {type: REAL, from: a&b}", '{"a\\u0026b":4}', [4]],
  ["a repeated key", "r: REAL", '{"r":1,"in":[{"a":1,"\\u0061" :2}]}', [1], "doc repeated_key null"],
  ["a repeated column", "r: REAL", '{"r":1,"r":1}', [1], "doc repeated_key null"],
  ["keys inside a text", "r: REAL", '{"r":1,"s":"{\\"r\\":2} :","in":{"r":3}}', [1]],
  ["a whole emoji", "s: TEXT", '{"s":"\\ud83d\\ude00"}', ["😀"]],
  ["half an emoji", "s: TEXT", '{"s":"a\\ud83d"}', ["a\ufffd"], "s lone_surrogate null"],
  ["a logger with 14 digits", TIME, '{"t":"20260701100000"}', [null], 't time_format format: "%Y%m%d%H%M%S", time_zone: UTC'],
  ["14 digits with a format", time('format: "%Y%m%d%H%M%S", time_zone: UTC'), '{"t":20260701100000}', [NOW]],
  ["a meter with 12 digits", TIME, '{"t":260701100000}', [260701100000], 't far_time_format format: "%y%m%d%H%M%S", time_zone: UTC'],
  [".NET ticks", TIME, '{"t":639184968000000000}', [639184968000], "t far_time_format unit: ticks"],
  [".NET ticks with a unit", time("unit: ticks"), '{"t":639184968000000000}', [NOW]],
  ["Arduino millis()", TIME, '{"t":3000000000}', [3e12], "t far_time type: REAL"],
  ["an early time with a unit", time("unit: s"), '{"t":100}', [100_000], "t far_time null"],
  ["a German PLC", time('format: "%d.%m.%Y %H:%M", time_zone: Europe/Berlin'), '{"t":"01.07.2026 12:00"}', [NOW]],
  ["a month's name", time('format: "%d %b %Y %H:%M:%S %z"'), '{"t":"01 Jul 2026 10:00:00 GMT"}', [NOW]],
  ["PostgreSQL's offset", TIME, '{"t":"2026-07-01 07:00:00-03"}', [NOW]],
  ["Go's offset", TIME, '{"t":"2026-07-01 15:30:00.000 +0530 IST"}', [NOW]],
  ["Java's zone", TIME, '{"t":"2026-07-01T12:00:00,5+02:00[Europe/Berlin]"}', [NOW + 500]],
  ["the word now", TIME, '{"t":"now"}', [null], "t not_a_time type: TEXT"],
];

/** Returns one table for each text of columns. The tables are named t0, t1 and so on. */
export function tablesOf(columns: readonly string[]): readonly IngestTable[] {
  const routes = columns.map((each, i) => `  - {filter: d/${i}, table: t${i}, columns: {${each}}}`);
  return accepted(load(`${LEAST}ingest:\n  routes:\n${routes.join("\n")}\n`)).ingest!.tables;
}

export const SAMPLE_TABLES = tablesOf(SAMPLES.map(([, columns]) => columns));

/** Stores each sample in a provider that has `SAMPLE_TABLES`, and checks its cells and misfits. */
export async function checkSamples(provider: Provider): Promise<void> {
  const store = provider.ingest();
  const log = new LogfmtLog("broker", "error", systemClock, assert.fail);
  const messages = SAMPLES.map(([, , payload]) => ({
    ...message("d", "", { timestamp: BigInt(NOW) * 1_000_000n }),
    payload: Buffer.from(payload),
  }));
  const rows = messages.map((message, table) => (
    { kind: "ingest", store, table, message, offset: 0 } as const
  ));
  assert.ifError(await new Promise((settled) => provider.submit({ rows, bytes: 0, settled })));
  const [came, wanted]: unknown[][] = [[], []];
  for (const [i, [device, , , cells, misfit]] of SAMPLES.entries()) {
    const table = SAMPLE_TABLES[i];
    const columns = columnsOf(table).map(({ name }) => name);
    const scan = { table: table.name, time: "_id", columns, among: new Map(), conditions: [] };
    const [row] = (await Array.fromAsync(store.scan(scan))).flat();
    const counts = new TableCounts(table, log, store.longestIndexed);
    counts.accepted(messages[i]);
    const misfits = counts.report();
    for (const { example } of misfits) assert.notEqual(example, "", device);
    const named = misfits.map(({ column, kind, setting }) => `${column} ${kind} ${setting}`);
    // SQLite returns one replacement character for each byte of a lone surrogate.
    const read = row.slice(2).map((cell) =>
      typeof cell === "string" ? cell.replace(/\ufffd+/, "\ufffd") : cell
    );
    came.push([device, read, named]);
    wanted.push([device, cells, misfit === undefined ? [] : [misfit]]);
  }
  assert.deepEqual(came, wanted);
}
