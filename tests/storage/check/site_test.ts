/** The checker on a log's index, on tables with rollups and on the AMQP tables. */
import assert from "node:assert/strict";
import { forgetChecksums, openDatabase } from "../../support/database.ts";
import { STORES } from "../conformance/subject.ts";
import { withProvider } from "../sqlite/support/provider.ts";
import { inDirectory } from "../../support/test_folder.ts";
import { fillSite, SITE } from "./site.ts";
import { check } from "./support.ts";

/** What is done to the file by hand, and the findings and notes that follow. */
const BROKEN: readonly (readonly [name: string, sql: string, ...says: string[]])[] = [
  [
    "a record under another topic",
    "UPDATE records SET topic = 't/9' WHERE channel = 'events' AND offset IN (5, 2050, 4199)",
    "channel events has records that its index does not find: offset 5",
    "channel events has records that its index does not find: offset 2050",
  ],
  [
    "a record later than its segment",
    "UPDATE records SET timestamp = timestamp + 1 WHERE channel = 'events' AND offset = 2048",
    "channel events has records that its index does not find: offset 2048",
  ],
  [
    "a segment that cannot be decoded",
    "UPDATE saguin_segments SET levels = x'02' WHERE segment = 1",
    "channel events has a damaged index: segment 1",
  ],
  [
    "a missing segment",
    "DELETE FROM saguin_segments WHERE segment = 0",
    "channel events has a damaged index: segment 1",
  ],
  [
    "a segment twice",
    "INSERT INTO saguin_segments SELECT * FROM saguin_segments WHERE segment = 0",
    "channel events has a damaged index: segment 0",
  ],
  [
    "faults of records before those of the index",
    "UPDATE records SET topic = 't/9' WHERE channel = 'events' AND offset = 5; UPDATE records SET props = '{' WHERE channel = 'events' AND offset = 4000",
    "channel events has damaged headers or properties: at offset 4000",
    "channel events has records that its index does not find: offset 5",
  ],
  [
    "a topic that is no UTF-8",
    "UPDATE records SET topic = CAST(x'742fb1' AS TEXT) WHERE channel = 'events' AND offset = 4200",
    "channel events counts its bytes wrongly: 25200, not 25202",
  ],
  [
    "a NUL in a topic",
    "UPDATE records SET topic = CAST(x'740031' AS TEXT) WHERE channel = 'events' AND offset = 4200",
    "channel events counts its bytes wrongly: 25200, not 25198",
  ],
  ["a damaged login", "UPDATE sessions SET login = '{'", "sessions have a damaged login: c"],
  [
    "a position with a negative expiry",
    "UPDATE positions SET expiry = -1 WHERE reader = 'mqtt:c'",
    "channel $saguin/broadcast has a position with an impossible expiry: mqtt:c",
  ],
  [
    "a wildcard in a row's topic",
    "UPDATE readings SET _topic = 't/#' WHERE _id = 2",
    "table readings has rows of no topic: _id 2",
  ],
  [
    "a rollup that lacks a group",
    "DELETE FROM hourly WHERE device IS NULL AND _bucket = 1767229200000",
    "rollup hourly counts 2 fewer rows than table readings still has, first in the bucket of 2026-01-01T01:00:00.000Z",
  ],
  [
    "a rollup that has NULL for the empty text",
    "UPDATE hourly SET device = NULL WHERE device = '' AND _bucket = 1767229200000",
    "rollup hourly counts 2 fewer rows than table readings still has, first in the bucket of 2026-01-01T01:00:00.000Z",
  ],
  [
    "short rollups of one scan",
    "UPDATE hourly SET value_count = 1; DELETE FROM daily WHERE _bucket > 1767225600000",
    "rollup daily counts 162 fewer rows than table readings still has, first in the bucket of 2026-01-01T23:00:00.000Z",
    "rollup hourly counts 150 fewer rows than table readings still has, first in the bucket of 2026-01-01T00:00:00.000Z",
  ],
  [
    "a rollup that is short in its last bucket",
    "UPDATE received SET volts_count = 0 WHERE _bucket = (SELECT max(_bucket) FROM received)",
    "rollup received counts 3 fewer rows than table readings still has, first in the bucket of 2026-01-03T01:00:00.000Z",
  ],
  [
    "only the rows that a rollup should have",
    "DELETE FROM hourly; UPDATE saguin_rollups SET up_to = 20, since = 1767229200000 WHERE name = 'hourly'",
    "rollup hourly counts 14 fewer rows than table readings still has, first in the bucket of 2026-01-01T01:00:00.000Z",
  ],
  [
    "a rollup's damaged definition",
    "UPDATE saguin_rollups SET definition = '' WHERE name = 'daily'",
    "rollup daily was not checked, because its definition is damaged: SyntaxError: Unexpected end of JSON input",
  ],
  [
    "a message of no queue",
    "UPDATE amqp_msg SET queue_id = 77 WHERE seq = 5",
    "the file has a row without its owner: amqp_msg 5, none in amqp_queue",
    "AMQP has messages of no queue: queue 77, position 5",
  ],
  [
    "an impossible AMQP message",
    "UPDATE amqp_msg SET props = x'', priority = 256, body_id = 8 WHERE seq = 5",
    "AMQP has messages without property flags: queue 1, position 5",
    "AMQP has messages with a priority, a time to live or a delivery count out of range: queue 1, position 5",
    "AMQP has messages without their body: queue 1, position 5",
  ],
  [
    "a body of no message",
    "INSERT INTO saguin_amqp_body VALUES (9, x'00')",
    "AMQP has bodies of no message: body 9",
  ],
  [
    "an exchange of no type",
    "UPDATE amqp_exchange SET type = 'sideways'",
    "AMQP has exchanges of no known type: x",
  ],
  [
    "bindings without an end",
    "DELETE FROM amqp_exchange",
    "AMQP has bindings without an end: x to queue 1",
    "AMQP has bindings without an end: x to x",
  ],
  [
    "a definition that is no JSON",
    "INSERT INTO saguin_amqp_definition VALUES ('/', 'policy', 'p', '{')",
    "AMQP has definitions that are not JSON: policy p",
  ],
];

Deno.test("the checker on a site's database", (t) =>
  inDirectory(async (path) => {
    const [sound, broken] = [`${path}/sound.db`, `${path}/broken.db`];
    await withProvider(sound, STORES, ({ provider }) => fillSite(provider), SITE);
    const said = async (file: string) => {
      const { findings, notes } = await check(file);
      return [...findings, ...notes.map((note) => note.split(". To rebuild")[0])];
    };
    assert.deepEqual(await said(sound), []);
    for (const [name, sql, ...says] of BROKEN) {
      await t.step(`finds ${name}`, async () => {
        Deno.copyFileSync(sound, broken);
        {
          using database = openDatabase(broken, { enableForeignKeyConstraints: false });
          forgetChecksums(database);
          database.exec(sql);
        }
        assert.deepEqual(await said(broken), says);
      });
    }
    await t.step("says how many records lie behind a damaged page", async () => {
      const bytes = Deno.readFileSync(sound);
      {
        using database = openDatabase(sound);
        const { pgoffset } = database.prepare(
          "SELECT pgoffset FROM dbstat WHERE name = 'records' AND pagetype = 'leaf' LIMIT 1 OFFSET 9",
        ).get()!;
        // The first cell pointer of the page now leads to the page's header.
        bytes.fill(0, Number(pgoffset) + 8, Number(pgoffset) + 10);
      }
      Deno.writeFileSync(broken, bytes);
      assert.match((await said(broken)).join("\n"), /is damaged.*events misses records: \d+ of/s);
    });
  }));
