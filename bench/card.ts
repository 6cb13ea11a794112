/**
 * What a house writes to its SD card: 50 sensors send 5 readings a second at QoS 0 into the table of
 * the getting-started page. The floor is plain SQLite on a copy of the same aged file. It commits
 * the same readings and their hourly figures every 30 s, and deletes expired rows in one statement.
 * The mixed house also retains 5 states a second, and a picture of 100 kB every 2 s. Its floor
 * writes the newest value of each topic with the readings.
 *
 * Retention deletes a tenth of a table at a time, so one sweep is measured apart and divided by its
 * rows. Both parts end with a checkpoint, which a real house makes less often.
 *
 *     deno run -A bench/card.ts --seconds 120
 */
import { randomBytes } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { parseArgs } from "node:util";
import {
  BrokerProcess,
  executable,
  type Place,
  temporaryPlace,
} from "../tests/support/broker_process.ts";
import { freePort } from "../tests/support/ports.ts";
import { Random } from "../tests/support/random.ts";
import { sleep, until } from "../tests/support/wait.ts";
import { WireClient } from "../tests/support/wire.ts";
import { FlushTrace } from "./support/flushes.ts";
import { table, whole, writtenBytes } from "./support/measure.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "120" },
    smoke: { type: "boolean", default: false },
  },
});
const [seconds, waitSeconds] = values.smoke ? [1, 1] : [Number(values.seconds), 30];
const [RATE, DEVICES] = [5, 50];
const RETENTION_SECONDS = values.smoke ? 1_000 : 36_000;
const AGED_ROWS = Math.round(1.1 * RATE * RETENTION_SECONDS);
const SLOW_MS = 120_000;

const random = new Random(1);
const readings = Array.from({ length: RATE * seconds }, () => ({
  device: `room${random.below(DEVICES)}`,
  doc: {
    temperature: (2_000 + random.below(100)) / 100,
    humidity: (500 + random.below(10)) / 10,
    battery: 97,
    linkquality: random.below(200),
  },
}));

/** What the mixed house retains beside each reading. */
const retained = readings.map((_, i) => [
  { topic: `esp/sensor/${random.below(100)}/state`, payload: randomBytes(4) },
  ...i % (2 * RATE) === 0 ? [{ topic: "camera/snapshot", payload: randomBytes(100_000) }] : [],
]);

function configuration(keys: string, wait = "none") {
  return ({ port, database }: Place) => `broker:
  mqtt: {listen: {tcp: {address: "127.0.0.1:${port}"}}}
  operations: {listen: {tcp: {address: "127.0.0.1:${freePort()}"}}}
  retained: {qos0_commit_interval: ${wait}}
  storage:
    delay_deletions: false
    providers: {disk: {type: sqlite, file_path: "${database}", page_size: 512}}
ingest:
  routes:
    - {filter: zigbee2mqtt/+, table: zigbee, levels: {device: 2}, ${keys},
       columns: {temperature: REAL, humidity: REAL, battery: REAL},
       rollups: [{table: zigbee_hourly, every: 1h, by: [device], values: [temperature, humidity],
                  retention_period: 400d}]}
`;
}

/** Returns a stopped broker whose table holds a tenth more than its retention period. */
async function agedSite(): Promise<BrokerProcess> {
  const broker = await BrokerProcess.start(configuration("retention_period: none"));
  {
    using database = new DatabaseSync(broker.database, { timeout: SLOW_MS });
    database.exec(
      `WITH n(i) AS (SELECT ${AGED_ROWS} UNION ALL SELECT i - 1 FROM n WHERE i > 1)
       INSERT INTO zigbee (_topic, _received_at, doc)
       SELECT 'zigbee2mqtt/room' || abs(random() % ${DEVICES}), ${Date.now()} - i * ${1_000 / RATE},
         json_object('temperature', 20 + i % 97 / 100.0, 'humidity', 50 + i % 7 / 10.0,
           'battery', 97, 'linkquality', i % 200) FROM n`,
    );
    const counted = database.prepare("SELECT up_to FROM saguin_rollups");
    await until("the rollup", () => counted.get()!.up_to === AGED_ROWS, SLOW_MS, 200);
  }
  await broker.stop();
  return broker;
}

/**
 * Linux counts a write when a unit of its cache becomes dirty, and makes that unit as large as the
 * first write to it. So the copy is written in small pieces, and flushed.
 */
function copyOf(file: string): Place {
  const place = temporaryPlace();
  const bytes = Deno.readFileSync(file);
  using copy = Deno.createSync(place.database);
  for (let at = 0; at < bytes.length;) at += copy.writeSync(bytes.subarray(at, at + 4_096));
  copy.syncSync();
  return place;
}

/** Returns the bytes that this process writes for `work` and a checkpoint. */
function checkpointed(database: DatabaseSync, work = () => {}): number {
  const before = writtenBytes(Deno.pid);
  work();
  database.exec("PRAGMA wal_checkpoint(FULL)");
  return writtenBytes(Deno.pid) - before;
}

function plainSqlite(file: string, mixed: boolean) {
  const place = copyOf(file);
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(place.directory, { recursive: true }));
  const database = cleanup.use(new DatabaseSync(place.database));
  database.exec("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA wal_autocheckpoint=0");
  database.exec("CREATE TABLE newest (topic TEXT PRIMARY KEY, payload BLOB)");
  const retain = database.prepare("REPLACE INTO newest VALUES (?, ?)");
  const expire = database.prepare("DELETE FROM zigbee WHERE _received_at < ?");
  let expired = 0;
  const swept = checkpointed(database, () => {
    expired = Number(expire.run(Date.now() - 1_000 * RETENTION_SECONDS).changes);
  });
  const insert = database.prepare(
    "INSERT INTO zigbee (_topic, _received_at, doc) VALUES (?, ?, ?)",
  );
  const count = database.prepare(
    `UPDATE zigbee_hourly SET temperature_count = temperature_count + 1,
       temperature_sum = temperature_sum + ?, humidity_count = humidity_count + 1,
       humidity_sum = humidity_sum + ?
     WHERE _id = (SELECT max(_id) FROM zigbee_hourly WHERE device = ?)`,
  );
  const stored = checkpointed(database, () => {
    for (let at = 0; at < readings.length; at += RATE * waitSeconds) {
      database.exec("BEGIN");
      for (const { device, doc } of readings.slice(at, at + RATE * waitSeconds)) {
        insert.run(`zigbee2mqtt/${device}`, Date.now(), JSON.stringify(doc));
        count.run(doc.temperature, doc.humidity, device);
      }
      const batch = mixed ? retained.slice(at, at + RATE * waitSeconds).flat() : [];
      const newest = new Map(batch.map(({ topic, payload }) => [topic, payload]));
      for (const [topic, payload] of newest) retain.run(topic, payload);
      database.exec("COMMIT");
    }
  });
  return { stored: stored / readings.length, swept: swept / expired, flushes: 60 / waitSeconds };
}

async function saguin(file: string, wait: string, mixed: boolean) {
  const place = copyOf(file);
  using trace = new FlushTrace();
  await using broker = await BrokerProcess.start(
    configuration(`retention_period: ${RETENTION_SECONDS}s, qos0_commit_interval: ${wait}`, wait),
    place,
    () => [...trace.prefix, executable()],
  );
  using database = new DatabaseSync(place.database, { timeout: SLOW_MS });
  const sweep = await broker.line(/retention removed rows.* table=zigbee /, SLOW_MS);
  const swept = writtenBytes(broker.pid) + checkpointed(database);
  using client = await WireClient.connected(broker.port);
  await sleep(500);

  const before = { bytes: writtenBytes(broker.pid), flushes: trace.count, at: performance.now() };
  for (const [i, { device, doc }] of readings.entries()) {
    await sleep(Math.max(0, before.at + i * 1_000 / RATE - performance.now()));
    await client.publish({ topic: `zigbee2mqtt/${device}`, payload: JSON.stringify(doc), qos: 0 });
    for (const each of mixed ? retained[i] : []) {
      await client.publish({ ...each, qos: 0, retain: true });
    }
  }
  const counted = database.prepare("SELECT up_to FROM saguin_rollups");
  await until("the rows", () => counted.get()!.up_to === AGED_ROWS + readings.length, SLOW_MS, 100);
  await sleep(1_100);
  const stored = writtenBytes(broker.pid) - before.bytes + checkpointed(database);
  return {
    stored: stored / readings.length,
    swept: swept / Number(/removed=(\d+)/.exec(sweep)![1]),
    flushes: (trace.count - before.flushes) * 60 / seconds,
  };
}

async function house(file: string, mixed: boolean): Promise<string> {
  const floor = plainSqlite(file, mixed);
  const [waiting, prompt] = await Promise.all(
    [`${waitSeconds}s`, "none"].map((wait) => saguin(file, wait, mixed)),
  );
  return table(
    [
      `${mixed ? "mixed house" : "table alone"}, bytes a reading`,
      "to store",
      "to delete",
      "in all",
      "times SQLite",
      "flushes a minute",
    ],
    Object.entries({
      "plain SQLite": floor,
      [`saguin, qos0_commit_interval: ${waitSeconds}s`]: waiting,
      "saguin without the key": prompt,
    }).map(([name, { stored, swept, flushes }]) => [
      name,
      ...[stored, swept, stored + swept].map(whole),
      ((stored + swept) / (floor.stored + floor.swept)).toFixed(2),
      flushes.toFixed(1),
    ]),
  );
}

await using site = await agedSite();
console.log(`${whole(readings.length)} readings into a table of ${whole(AGED_ROWS)} rows`);
const houses = values.smoke ? [true] : [false, true];
console.log((await Promise.all(houses.map((mixed) => house(site.database, mixed)))).join("\n\n"));
