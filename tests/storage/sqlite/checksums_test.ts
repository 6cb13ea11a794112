import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DatabaseSync } from "node:sqlite";
import * as fc from "fast-check";
import {
  amqpChecksum,
  bodyChecksum,
  messageChecksum,
} from "../../../src/storage/sqlite/checksums/checksum.ts";
import {
  failedMessages,
  insertWithChecksum,
} from "../../../src/storage/sqlite/checksums/tables.ts";
import { createSchema } from "../../../src/storage/sqlite/workers/schema/schema.ts";

const SEEDED = { seed: 65, numRuns: 300 };
const TEXTS = ["topic", "message_id", "headers", "props", "only_for"];
const REST = { channel: "log", offset: 1, timestamp: 0, retain: 0, qos: 1, group_copy: 0 };

const payloads = (minLength: number) =>
  fc.oneof(fc.uint8Array({ minLength }), fc.uint8Array({ minLength: 510, maxLength: 514 }));

const rows = (text: fc.Arbitrary<string>, payload: fc.Arbitrary<Uint8Array>) =>
  fc.record({ ...Object.fromEntries(TEXTS.map((name) => [name, text])), payload });

function newDatabase(): DatabaseSync {
  const database = new DatabaseSync(":memory:");
  createSchema(database, "test", 0n);
  database.exec("INSERT INTO channels VALUES ('log', 'append', 2, 1, 0)");
  return database;
}

function store(database: DatabaseSync, cells: object): void {
  const row = { ...REST, ...cells };
  database.prepare(`REPLACE ${insertWithChecksum(database, "records", Object.keys(row))}`)
    .run(...Object.values(row));
}

const failed = (database: DatabaseSync) => Array.from(failedMessages(database), ({ name }) => name);

Deno.test("S345 the checksums of stored files never change", () => {
  const [short, long] = [Buffer.from("21.5"), Buffer.alloc(512, 7)];
  assert.deepEqual(
    [
      messageChecksum("log", 2 ** 33 + 1, "a/ü", "ID", "[]", null, short, null),
      messageChecksum("log", 1, "a", "id", null, "{}", long, "client"),
      amqpChecksum(1, "amq.topic", "a.b", short, long, null),
      bodyChecksum(1, long),
    ],
    [41014532344693, 88254707884069, 1563586560, -569610275],
  );
});

Deno.test("S343 a sound message passes, whatever its texts hold", async () => {
  using database = newDatabase();
  const unit = fc.constantFrom("a", "Z", "\0", "İ", "\ud800", "\udc00", "😀", "\ufeff", "\ufffd");
  await fc.assert(
    fc.property(rows(fc.string({ unit }), payloads(0)), (row) => {
      store(database, row);
      // The writer sums the texts as it got them, and not as SQLite returns them.
      const [topic, id, headers, props, onlyFor] = TEXTS.map((name) => row[name]);
      database.prepare("UPDATE records SET checksum = ?")
        .run(messageChecksum("log", 1, topic, id, headers, props, row.payload, onlyFor));
      assert.deepEqual(failed(database), []);
    }),
    SEEDED,
  );
});

Deno.test("S343 any flipped bit of a message fails its checksum", async () => {
  using database = newDatabase();
  const text = fc.string({ unit: fc.constantFrom(..."09/-Aü") }).map((rest) => `ab${rest}`);
  const column = fc.constantFrom(...TEXTS, "payload");
  await fc.assert(
    fc.property(rows(text, payloads(1)), column, fc.nat(), (row, name, bit) => {
      store(database, row);
      assert.deepEqual(failed(database), []);
      const bytes = Buffer.from(row[name]);
      bytes[(bit >> 3) % bytes.length] ^= 1 << bit % 8;
      const type = name === "payload" ? "BLOB" : "TEXT";
      database.prepare(`UPDATE records SET ${name} = CAST(? AS ${type})`).run(bytes);
      assert.deepEqual(failed(database), ["offset 1 of channel log"]);
    }),
    SEEDED,
  );
});
