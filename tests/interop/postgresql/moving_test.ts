/** The commands that move into PostgreSQL and out of it, and check it. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import type { Provider } from "../../../src/storage/contract.ts";
import { example } from "../../manual/pages.ts";
import { expectNoFindingWhileBusy } from "../../storage/check/busy_sessions.ts";
import { change } from "../../storage/salvage/support.ts";
import { check } from "../../storage/check/support.ts";
import { Dice, draw, everything } from "../../storage/conformance/random_steps.ts";
import { appended, enqueued, message, submit } from "../../storage/conformance/subject.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { openDatabase, zeroPage } from "../../support/database.ts";
import { query } from "../../upgrade/contents.ts";
import { member, serving } from "./support/plant.ts";
import { PASSWORD, serverOfFile, versions } from "./support/server.ts";
import { findingsIn, openProvider } from "./support/subject.ts";
import {
  amqpAnswers,
  EXTENSIONS,
  fillAmqp,
  fillTables,
  ingest,
  openFile,
  tableAnswers,
} from "./support/twins.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));
const url = server.url.replace(`:${PASSWORD}`, "");
Deno.writeTextFileSync(`${server.folder}/password`, PASSWORD);

async function says(code: number, text: RegExp, schema: string, ...args: string[]): Promise<void> {
  const ended = await runToEnd([
    ...args,
    "--schema",
    schema,
    "--password-file",
    `${server.folder}/password`,
  ]);
  assert.match(ended.stdout + ended.stderr, text);
  assert.equal(ended.code, code);
}

async function contents(provider: Provider): Promise<unknown[]> {
  const { sessions, groups } = await provider.sessions().load();
  return [
    new Set(sessions),
    groups,
    await everything(provider),
    await tableAnswers(provider),
    await amqpAnswers(provider),
  ];
}

Deno.test("a file with a damaged page is not moved in part", async () => {
  const [schema, path] = [server.schema(), `${server.folder}/damaged.db`];
  await using file = await openFile(path);
  await file.stop();
  const database = openDatabase(path);
  database.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
    INSERT INTO Readings(_topic, _received_at, doc) SELECT 't', i, '{}' FROM n`);
  database.close();
  zeroPage(path, "Readings");
  const damaged = Deno.readFileSync(path);
  for (const _ of ["the schema stays empty", "so a second try fails in the same way"]) {
    await says(
      1,
      /damaged.db: database disk image is malformed/,
      schema,
      "--sqlite-to-postgresql",
      path,
      url,
    );
  }
  assert.deepEqual(Deno.readFileSync(path), damaged);
});

Deno.test("everything moves in and out again, and never over something that is there or in use", async () => {
  const [schema, first, second] = [
    server.schema(),
    `${server.folder}/first.db`,
    `${server.folder}/second.db`,
  ];
  await using file = await openFile(first);
  const [dice, deliveries] = [new Dice(3), { leases: [] }];
  for (let i = 0; i < 300; i++) await draw(dice)[1](file.provider, deliveries);
  await fillTables(file.provider, 1);
  await fillAmqp(file.provider);
  await says(1, /is held by another broker/, schema, "--sqlite-to-postgresql", first, url);
  const before = await contents(file.provider);
  await file.stop();
  await says(0, /^Readings: \d+ rows$.*^moved/ms, schema, "--sqlite-to-postgresql", first, url);
  await says(1, /has rows; name an empty schema/, schema, "--sqlite-to-postgresql", first, url);
  await using opened = await openProvider(server, { ...EXTENSIONS, schema });
  assert.deepEqual(await contents(opened.provider), before);
  await ingest(opened.provider, "p/a", "{}");
  const after = await contents(opened.provider);
  await says(1, /is held by a broker/, schema, "--postgresql-to-sqlite", url, second);
  await opened.provider.close();
  await says(0, /^moved/m, schema, "--postgresql-to-sqlite", url, second);
  await using back = await openFile(second);
  assert.deepEqual(await contents(back.provider), after);
});

Deno.test("a file that the first release left at a kill moves in, and stays as it was", async () => {
  const [schema, path] = [server.schema(), `${server.folder}/old.db`];
  for (const suffix of ["", "-wal"]) {
    const packed = new URL(
      `../../../fixtures/stored/schema-20/killed/broker.db${suffix}.gz`,
      import.meta.url,
    );
    Deno.writeFileSync(path + suffix, gunzipSync(Deno.readFileSync(packed)));
  }
  const bytes = Deno.readFileSync(path);
  const summary = (await runToEnd(["--check-storage", path])).stdout.slice(path.length);
  await says(0, /^saguin_subscriptions: /m, schema, "--sqlite-to-postgresql", path, url);
  assert.deepEqual(Deno.readFileSync(path), bytes);
  await says(0, new RegExp(summary), schema, "--check-storage", url);
  await says(0, /^moved/m, schema, "--postgresql-to-sqlite", url, `${path}.back`);
  assert.deepEqual((await check(`${path}.back`)).findings, []);
  // Where new groups begin has come through both moves.
  const mark = "SELECT offset FROM positions WHERE reader = 'group:$start'";
  assert.deepEqual(query(`${path}.back`, mark), [2_102]);
});

Deno.test("S360 a channel with a gap does not move in as a sound one", async () => {
  const [schema, path] = [server.schema(), `${server.folder}/gap.db`];
  const packed = new URL(
    "../../../fixtures/stored/schema-22/stopped/broker.db.gz",
    import.meta.url,
  );
  Deno.writeFileSync(path, gunzipSync(Deno.readFileSync(packed)));
  change(path, "DELETE FROM records WHERE channel = 'log' AND offset = 7");
  const refusal = /gap.db: channel log misses 1 of its \d+ records; saguin --salvage/;
  await says(1, refusal, schema, "--sqlite-to-postgresql", path, url);
});

Deno.test("S233 the check finds nothing beside busy sessions", async () => {
  const schema = server.schema();
  const keys = { providerKeys: `schema: ${schema}`, channels: "log: {type: append}" };
  await using broker = await member({ url: server.url, ...keys });
  await serving(broker);
  await expectNoFindingWhileBusy(broker.port, () => findingsIn(server, schema));
});

Deno.test("--check-storage finds what another program has broken", async () => {
  await using opened = await openProvider(server);
  const { provider, schema } = opened;
  const [events, sent] = [provider.append("events"), message("t", "x")];
  await submit(provider, Array.from({ length: 2_100 }, () => appended(events, sent)));
  await submit(provider, [appended(events, sent), enqueued(provider.queue("jobs"), sent)]);
  await events.erase([3]);
  assert.deepEqual(await findingsIn(server, schema), []);
  await opened.sql(`DO $$ BEGIN
    DELETE FROM records WHERE "offset" = 5; UPDATE records SET topic = 'u' WHERE "offset" = 6;
    UPDATE queue_items SET attempts = 2, headers = '['; INSERT INTO positions VALUES ('events', 'mqtt:a', 9999, 0, 0);
  END $$`);
  const found =
    /index does not find.*misses records.*bytes wrongly.*damaged headers.*impossible history.*outside their channel.*6 findings/s;
  await says(1, found, schema, "--check-storage", url);
  await says(1, /has no tables of a broker/, "nowhere", "--check-storage", url);
});

Deno.test("the manual's SQL runs in psql", async () => {
  const columns = new Map([["value", "REAL"], ["unit", "TEXT"]] as const);
  await using opened = await openProvider(server, {
    schema: "saguin",
    ingest: [{ name: "telemetry", columns, index: [] }],
  });
  await ingest(opened.provider, "t", '{"value": 400.5, "unit": "ppm"}');
  await submit(opened.provider, [
    appended(opened.provider.append("events"), message("t", "hello")),
  ]);
  const statements = example("rfcs/manual/postgresql.md", "SQL", "sql").split(";").slice(
    0,
    -1,
  ).map((
    text,
  ) => `-c${text}`);
  assert.equal(
    await server.run("psql", "-XAt", ...statements, server.url),
    "t|400.5|ppm\n1|2023-11-14 22:13:20+00|t|hello\n",
  );
});
