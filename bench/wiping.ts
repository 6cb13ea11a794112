/**
 * What `secure_delete` costs while nobody deletes by hand, and what one wipe costs. It runs the same
 * transactions on the broker's schema with each setting, and counts bytes and processor time.
 */
import process from "node:process";
import { wipeClosedFile } from "../src/storage/sqlite/wiping/file_remains.ts";
import { openForWriting } from "../src/storage/sqlite/workers/connection/connection.ts";
import { createSchema } from "../src/storage/sqlite/workers/schema/schema.ts";

const MESSAGES = Deno.args.includes("--smoke") ? 2_000 : 100_000;
const BATCH = 20;
const RUNS = 5;
const SETTINGS = ["OFF", "FAST", "ON"];

function measured(work: () => void): { megabytes: number; ms: number } {
  const written = () => Number(/wchar: (\d+)/.exec(Deno.readTextFileSync("/proc/self/io"))![1]);
  const [bytes, cpu] = [written(), process.cpuUsage()];
  work();
  const { user, system } = process.cpuUsage(cpu);
  return { megabytes: (written() - bytes) / 1e6, ms: (user + system) / 1000 };
}

/** Appends records, and trims the log to a tenth of them as retention does. */
function run(setting: string, payloadBytes: number) {
  const folder = Deno.makeTempDirSync();
  const path = `${folder}/bench.db`;
  Deno.createSync(path).close();
  const database = openForWriting(path);
  createSchema(database, "bench", 0n);
  database.exec(`PRAGMA secure_delete=${setting}; PRAGMA synchronous=0`);
  const insert = database.prepare(
    "INSERT INTO records (channel, offset, topic, message_id, timestamp, payload, retain, qos, " +
      "group_copy) VALUES ('log', ?1, 'plant/' || ?1 % 50, ?1, ?1, ?2, 0, 1, 0)",
  );
  const trim = database.prepare("DELETE FROM records WHERE channel = 'log' AND offset < ?");
  const payload = new Uint8Array(payloadBytes).fill(120);
  const storing = measured(() => {
    for (let offset = 0; offset < MESSAGES;) {
      database.exec("BEGIN");
      for (let i = 0; i < BATCH; i++) insert.run(BigInt(offset++), payload);
      database.exec("COMMIT");
      if (offset % 1000 === 0) trim.run(offset - MESSAGES / 10);
      if (offset % 5000 === 0) database.exec("PRAGMA wal_checkpoint(RESTART)");
    }
    database.close();
  });
  const wiping = measured(() => wipeClosedFile(path));
  const megabytes = Deno.statSync(path).size / 1e6;
  Deno.removeSync(folder, { recursive: true });
  return { storing, wiping, megabytes };
}

const median = (all: number[]) => all.toSorted((a, b) => a - b)[all.length >> 1];

console.log("payload, secure_delete, MB written, ms, file MB, wipe MB written, wipe ms");
for (const payloadBytes of [100, 2000]) {
  const rounds = Array.from(
    { length: RUNS },
    () => SETTINGS.map((each) => run(each, payloadBytes)),
  );
  SETTINGS.forEach((setting, i) => {
    const figures = rounds.map((
      { [i]: { storing, megabytes, wiping } },
    ) => [storing.megabytes, storing.ms, megabytes, wiping.megabytes, wiping.ms]);
    const medians = figures[0].map((_, at) => median(figures.map((each) => each[at])).toFixed(1));
    console.log([payloadBytes, setting, ...medians].join(", "));
  });
}
