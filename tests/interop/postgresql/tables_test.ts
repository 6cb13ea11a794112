/** What the conformance script leaves out, since a memory provider has none of it. */
import assert from "node:assert/strict";
import { appended, enqueued, message, set, submit } from "../../storage/conformance/subject.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { seeded } from "../../support/random.ts";
import { until } from "../../support/wait.ts";
import { PostgresServer, serverOfFile, versions } from "./support/server.ts";
import { findingsIn, openProvider } from "./support/subject.ts";
import {
  amqpAnswers,
  EXTENSIONS,
  fillAmqp,
  fillTables,
  ingest,
  openFile,
  READINGS,
  scanned,
  tableAnswers,
} from "./support/twins.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

Deno.test("ingest tables, rollups and the AMQP tables answer as those of a file", async () => {
  await using file = await openFile(`${server.folder}/twin.db`);
  await using opened = await openProvider(server, { ...EXTENSIONS, maxBytes: 1e9 });
  const { seed } = seeded("tables of twins");
  for (const { provider } of [file, opened]) {
    await fillTables(provider, seed);
    await fillAmqp(provider);
    assert.equal(await provider.ingest().remove(READINGS.name, [1, 1e9]), 1);
    assert.ok(await provider.ingest().trim(0, 20) > 0);
  }
  assert.deepEqual(await tableAnswers(opened.provider), await tableAnswers(file.provider));
  assert.deepEqual(await amqpAnswers(opened.provider), await amqpAnswers(file.provider));
  assert.deepEqual(await findingsIn(server, opened.schema), []);
  const { bytes } = opened.provider.statistics();
  await opened.restart({ maxBytes: undefined });
  await opened.restart({ maxBytes: 1e9 });
  assert.equal(
    opened.provider.statistics().bytes,
    bytes,
    "what was counted row by row is what a new count finds",
  );
});

Deno.test("a new column and its index are made beside publishes and over a restart, and no payload is refused", async () => {
  await using opened = await openProvider(server, {
    ingest: [{ name: READINGS.name, columns: new Map(), index: [] }],
  });
  await opened.sql(
    `INSERT INTO "Readings" (_topic, _received_at, doc) SELECT 'p/a', i, json_build_object('value', i) FROM generate_series(1, 10500) i`,
  );
  await opened.restart({ ingest: [{ ...READINGS, index: ["a.note"] }] });
  await opened.provider.ingest().buildIndexes();
  await opened.restart();
  await assert.rejects(
    scanned(opened.provider, {}),
    /column \w+ of table Readings is still being filled/,
  );
  const long = Array.from({ length: 300 }, () => crypto.randomUUID()).join();
  do {
    for (const note of [long, "\0"]) {
      await ingest(
        opened.provider,
        "p/b",
        `{"a": {"note": ${JSON.stringify(note)}}, "value": 1e999, "order": -1e999}`,
      );
    }
  } while (await opened.provider.ingest().buildIndexes());
  const made =
    `SELECT count(*), to_regclass('"Readings__a_note"') IS NOT NULL FROM "Readings" WHERE value = _received_at AND device = 'a'`;
  assert.deepEqual(await opened.sql(made), [[10_500, true]]);
  await opened.restart(EXTENSIONS);
  assert.deepEqual(await opened.sql(made), [[10_500, false]]);
});

Deno.test("stored times follow a step of the clock", async () => {
  await using opened = await openProvider(server, EXTENSIONS);
  const { provider } = opened;
  const events = provider.append("events");
  const sent = message("t", "x", { timestamp: 5_000_000n });
  await submit(provider, Array.from({ length: 2_100 }, () => appended(events, sent)));
  await submit(provider, [
    appended(events, sent),
    enqueued(provider.queue("jobs"), sent),
    set(provider.latest("state"), sent),
  ]);
  await ingest(provider, "p/a", "{}", 5);
  await provider.restamp({ firstEpoch: 0n, epoch: 0n, from: 1_000_000n, by: 2_000_000n });
  const times = ["records", "queue_items", "latest_values"].map((table) =>
    `UNION SELECT timestamp / 1000000 FROM ${table}`
  );
  assert.deepEqual(await opened.sql(`SELECT _received_at FROM "Readings" ${times.join(" ")}`), [[
    7,
  ]]);
  const early = () => appended(events, message("t", "x", { timestamp: 1n }));
  await submit(provider, Array.from({ length: 2_100 }, early));
  await submit(provider, [early()]);
  assert.deepEqual(await findingsIn(server, opened.schema), []);
  assert.deepEqual(await events.firstAtOrAfter(6_000_000n), { offset: 1, found: true });
});

Deno.test("the server's own vacuum keeps a busy queue and a trimmed log from growing", async () => {
  await server.set("autovacuum_naptime", "1s");
  await using opened = await openProvider(server);
  const { provider } = opened;
  const [events, jobs] = [provider.append("events"), provider.queue("jobs")];
  const sent = message("t", "x".repeat(1_000));
  const sizes: number[] = [];
  for (let round = 0; round < 4; round++) {
    const many = Array.from({ length: 1_200 });
    await submit(provider, many.flatMap(() => [appended(events, sent), enqueued(jobs, sent)]));
    const resolved = [];
    for (const _ of many) resolved.push(jobs.resolve((await jobs.offer(0))!));
    await Promise.all([...resolved, events.trim(0n, 1)]);
    const state =
      `SELECT sum(n_tup_del), max(n_dead_tup), sum(pg_relation_size(relid)) FROM pg_stat_user_tables
      WHERE relid IN ('records'::regclass, 'queue_items'::regclass)`;
    sizes.push(
      await until(
        "the vacuum",
        async () => {
          // A session reports its counts at the end of a later transaction.
          await events.dropPosition("none", "departed");
          const [[deleted, dead, bytes]] = await opened.sql(state);
          return deleted === 2 * many.length * (round + 1) && dead <= 1_050 && bytes;
        },
        60_000,
        300,
      ),
    );
  }
  assert.ok(sizes[3] < 2.5 * sizes[0], `${sizes}`);
});

Deno.test("plans that were made for empty tables do not read whole channels later", async () => {
  const settings = "fsync = off\nautovacuum = off\nshared_preload_libraries = 'pg_stat_statements'";
  await using own = await PostgresServer.start(versions(CAMPAIGN)[0], settings);
  await using opened = await openProvider(own);
  await opened.sql("CREATE EXTENSION pg_stat_statements");
  await opened.sql("VACUUM ANALYZE records, queue_items, latest_values");
  const { provider } = opened;
  const [events, jobs, state] = [
    provider.append("events"),
    provider.queue("jobs"),
    provider.latest("state"),
  ];
  const rows = (i: number) => {
    const sent = message(`a/${i}`, "x".repeat(1_000));
    return [appended(events, sent), enqueued(jobs, sent), set(state, sent)];
  };
  const use = async () => {
    await submit(provider, rows(0));
    await events.readMatching(events.next() - 1, ["a/0"], 5, 1e6);
    await events.removeMany([events.floor()]);
    await jobs.resolve((await jobs.offer(0))!);
    await state.scan("#", 0, false).next(5);
    await state.removeMany([{ topic: "a/1", offset: 1 }]);
  };
  await use();
  await submit(provider, Array.from({ length: 2_000 }, (_, i) => rows(i)).flat());
  await use();
  await opened.sql("SELECT pg_stat_statements_reset()");
  await use();
  const dear =
    "SELECT query FROM pg_stat_statements WHERE (shared_blks_hit + shared_blks_read) / calls > 100 AND query ~ 'channel = '";
  assert.deepEqual(await opened.sql(dear), []);
});
