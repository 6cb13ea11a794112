/** The database of a site with the manual's two examples of tables and rollups, filled by SQL. */
import type { DatabaseSync } from "node:sqlite";
import { Buckets, Zone } from "../../src/platform/time/buckets.ts";
import { SqliteSegments } from "../../src/storage/sqlite/workers/bookkeeping/segments.ts";
import { configurationText, type Place } from "../../tests/support/broker_process.ts";
import { openDatabase } from "../../tests/support/database.ts";

/** Each reading is a record of a channel and a row of a table. This is the size of both. */
const READING_BYTES = 434;
const DEVICES = 200;
const APART_MS = 1_500;

export function siteConfiguration(place: Place): string {
  return configurationText(place, {
    channels: "log: {type: append}\nplant: {type: append}\nzigbee: {type: append}",
    ingest: `routes:
- filter: plant/+/+
  table: readings
  levels: {site: 2, device: 3}
  columns: {ts: TIMESTAMP, value: REAL}
  index: [[device, ts, value]]
  retention_period: 400d
  rollups:
    - {table: readings_hourly, every: 1h, by: [device], values: [value]}
    - {table: readings_daily, every: 1d, time_zone: Europe/Berlin, by: [device], values: [value]}
- filter: zigbee/+
  table: sensors
  levels: {device: 2}
  columns: {temperature: REAL, humidity: REAL, battery: REAL}
  retention_period: 400d
  rollups:
    - {table: sensors_hourly, every: 1h, by: [device], values: [temperature, humidity]}`,
  });
}

/** The SQL for the topic and the payload of reading `i` at the time `at`. */
const SOURCES = [{
  channel: "plant",
  table: "readings",
  topic: `format('plant/site-%d/device-%d', i % 4, i % ${DEVICES})`,
  doc: `format('{"ts":%d,"value":%.2f,"unit":"C","quality":"good"}', at, i % 4999 / 100.0)`,
}, {
  channel: "zigbee",
  table: "sensors",
  topic: `format('zigbee/sensor-%d', i % ${DEVICES})`,
  doc: `format('{"battery":%d,"humidity":%.1f,"linkquality":%d,"temperature":%.2f}',
    i % 101, i % 997 / 10.0, i % 251, i % 2999 / 100.0)`,
}];

/** Fills the empty database of a stopped broker. The last reading is from now. */
export function fillSite(path: string, megabytes: number): void {
  using database = openDatabase(path);
  const count = Math.round(megabytes * 1e6 / READING_BYTES / SOURCES.length);
  const first = Date.now() - count * APART_MS;
  database.exec("PRAGMA journal_mode=DELETE; PRAGMA synchronous=OFF; PRAGMA cache_size=-65536");
  // Short steps leave the pages of tables and indexes as mixed as a broker does.
  const inserts = SOURCES.flatMap(({ channel, table, topic, doc }) => [
    `WITH RECURSIVE n(i) AS (SELECT CAST(?1 AS INTEGER) UNION ALL SELECT i + 1 FROM n WHERE i < ?2)
     INSERT INTO ${table}(_topic, _received_at, _message_id, doc)
     SELECT ${topic}, at, format('%036d', i), ${doc}
     FROM (SELECT i, ${first} + i * ${APART_MS} AS at FROM n)`,
    `INSERT INTO records
       (channel, offset, topic, message_id, timestamp, payload, retain, client, qos, group_copy)
     SELECT '${channel}', _id, _topic, _message_id, _received_at * 1000000, CAST(doc AS BLOB),
       0, 'gateway', 1, 0 FROM ${table} WHERE _id BETWEEN ?1 AND ?2`,
  ]).map((sql) => database.prepare(sql));
  database.exec("BEGIN");
  for (let from = 1; from <= count; from += DEVICES) {
    for (const insert of inserts) insert.run(from, Math.min(count, from + DEVICES - 1));
  }
  for (const { channel } of SOURCES) {
    database.exec(
      `UPDATE channels SET next = ${count + 1}, bytes = (
         SELECT sum(length(topic) + length(message_id) + length(payload)) FROM records
         WHERE channel = name) WHERE name = '${channel}'`,
    );
    new SqliteSegments(database).seal(channel, 1, count + 1, Infinity);
  }
  fillRollups(database);
  database.exec(`UPDATE saguin_rollups SET up_to = ${count}; COMMIT; PRAGMA journal_mode=WAL`);
}

/** The counts are true. The other figures only take their room, which saves reading the values. */
function fillRollups(database: DatabaseSync): void {
  const rollups = database.prepare("SELECT name, definition FROM saguin_rollups").all();
  for (const { name, definition } of rollups) {
    const { of, every, time_zone, values } = JSON.parse(`${definition}`);
    const buckets = new Buckets(every, new Zone(time_zone));
    const figures = values.map(() => "count(*), 9.5, 0.5, 1.5, 0.5, ?1, 1.5, ?1");
    const held = values.map(() => "1.5");
    const insert = database.prepare(
      `INSERT INTO ${name} SELECT NULL, ?1, device, ${figures}, ${held} FROM ${of}
       WHERE _received_at >= ?1 AND _received_at < ?2 GROUP BY _topic`,
    );
    const { at } = database.prepare(`SELECT min(_received_at) AS at FROM ${of}`).get()!;
    for (let start = buckets.start(Number(at)); start <= Date.now(); start = buckets.end(start)) {
      insert.run(start, buckets.end(start));
    }
  }
}
