/** The ordinary work of a database administrator beside a broker, and the broker's round trips. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { LatestScan } from "../../../src/broker/broadcast/latest_scan.ts";
import type { IngestTable } from "../../../src/config/ingest/table.ts";
import type { LatestStore, Provider, PublishRow } from "../../../src/storage/contract.ts";
import { example } from "../../manual/pages.ts";
import { appended, enqueued, message, set, submit } from "../../storage/conformance/subject.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { CAMPAIGN } from "../../support/campaign.ts";
import { published, takenAll } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { until, within } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { Cable } from "./support/cable.ts";
import { PASSWORD, serverOfFile, targetOf, urlOf, versions } from "./support/server.ts";
import { findingsIn, openProvider, unopenedProvider } from "./support/subject.ts";
import { TripCounter } from "./support/trip_counter.ts";

const server = await serverOfFile(versions(CAMPAIGN).at(-1));

function table(name: string, column = "value"): IngestTable {
  return { name, columns: new Map([[column, "REAL"]]), index: [] };
}

const TABLES = { ingest: [table("one"), table("two")], maxBytes: 1e9 };

/** Publishes into the channel `events` and into an ingest table. Resolves with the failure, if any. */
function publish(provider: Provider, table: number, payload = "{}") {
  const sent = message(`to/${table}`, payload);
  const rows: PublishRow[] = [
    appended(provider.append("events"), sent),
    { kind: "ingest", store: provider.ingest(), table, message: sent, offset: 0 },
  ];
  return new Promise<Error | undefined>((settled) => provider.submit({ rows, bytes: 9, settled }));
}

/** Runs statements in a transaction that stays open until the result is disposed. */
async function holding(schema: string, ...texts: string[]): Promise<AsyncDisposable> {
  const session = await server.session(schema);
  await session.run(texts.map((text) => [text]));
  return { [Symbol.asyncDispose]: () => session.end() };
}

Deno.test("Q13 a lock on one ingest table delays only the writes to that table, which keep their order", async () => {
  await using opened = await openProvider(server, TABLES);
  const { provider, schema } = opened;
  const waiting: Promise<unknown>[] = [];
  {
    await using _lock = await holding(schema, "BEGIN", "LOCK one");
    waiting.push(publish(provider, 0, "1"), provider.ingest().trim(0, 1));
    assert.ifError(await publish(provider, 1, "2"));
    waiting.push(publish(provider, 0, "3"));
    waiting.push(submit(provider, [appended(provider.append("events"), message("to/0", "4"))]));
    assert.deepEqual(
      await submit(provider, [enqueued(provider.queue("jobs"), message("j", "x"))]),
      [1],
    );
    await until("no backpressure", () => provider.statistics().waitingEntries === 0);
  }
  assert.deepEqual(await Promise.all(waiting), [undefined, 0, undefined, [4]]);
  const payloads =
    `SELECT string_agg(encode(payload, 'escape'), '' ORDER BY "offset") FROM records`;
  assert.deepEqual(await opened.sql(payloads), [["2134"]]);
  assert.deepEqual(opened.lines, []);
});

Deno.test("Q13 a publish to a locked table is refused at a stop, and the table is named", async () => {
  await using opened = await openProvider(server, TABLES);
  await using _lock = await holding(opened.schema, "BEGIN", "CREATE INDEX ON two (value)");
  const waiting = publish(opened.provider, 1);
  assert.ifError(await publish(opened.provider, 0));
  await opened.provider.close();
  assert.match(`${await waiting}`, /another session has locked table two/);
  assert.deepEqual(await opened.sql("SELECT topic FROM records"), [["to/0"]]);
});

Deno.test("Q13 a standby does not wait for a lock on an ingest table", async () => {
  await using owner = await openProvider(server, TABLES);
  await using _lock = await holding(owner.schema, "BEGIN", "LOCK one");
  const { url } = targetOf(`${server.url}?application_name=${owner.schema}`);
  const standby = unopenedProvider(server, { ...TABLES, schema: owner.schema, url });
  const waiting = standby.standBy(new AbortController().signal, []);
  // The standby opens its spare connections after it has checked its tables.
  const spares = "SELECT FROM pg_stat_activity WHERE application_name = $1 AND query = 'SELECT 1'";
  await until("the check", async () => (await owner.sql(spares, owner.schema)).length > 0);
  await owner.provider.close();
  await waiting;
  await standby.close();
});

Deno.test("under an open snapshot, a commit visits no more pages as the commits add up", async () => {
  await using opened = await openProvider(server, TABLES);
  const { provider, schema } = opened;
  // A deferred trigger notes how many pages of the counters the session has read, at each commit.
  const pages = ["channels", "saguin_owner", "saguin_growth", "saguin_usage"]
    .map((name) => `pg_stat_get_xact_blocks_fetched('${name}'::regclass)`).join(" + ");
  for (
    const text of [
      "CREATE TABLE visits (id serial, pages bigint)",
      `CREATE FUNCTION visit() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
        AS $$ BEGIN INSERT INTO visits (pages) VALUES (${pages}); RETURN NULL; END $$`,
      "CREATE CONSTRAINT TRIGGER visit AFTER INSERT ON one INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION visit()",
    ]
  ) await opened.sql(text);
  await using _dump = await holding(
    schema,
    "BEGIN ISOLATION LEVEL REPEATABLE READ",
    "TABLE records",
  );
  for (let i = 0; i < 900; i++) assert.ifError(await publish(provider, 0));
  // The server resets its count now and then, so the median of the differences is taken.
  const [[early], [late]] = await opened.sql(
    `SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY read) FROM
      (SELECT id, CASE WHEN pages > lag(pages) OVER w THEN pages - lag(pages) OVER w ELSE pages END AS read
        FROM visits WINDOW w AS (ORDER BY id)) AS commits
    WHERE id NOT BETWEEN 200 AND 700 GROUP BY id > 700 ORDER BY id > 700`,
  );
  assert.ok(early > 0 && late < 2 * early, `${early} pages at first, and ${late} at the end`);
});

Deno.test("a granted DELETE and TRUNCATE are counted, also in a renamed schema", async () => {
  await using opened = await openProvider(server, TABLES);
  for (const table of [0, 0, 1]) assert.ifError(await publish(opened.provider, table));
  await opened.provider.close();
  const schema = server.schema();
  const admin = await server.session("public");
  await admin.run([
    `ALTER SCHEMA ${opened.schema} RENAME TO ${schema}`,
    "CREATE ROLE colleague",
    `GRANT USAGE ON SCHEMA ${schema} TO colleague`,
    `GRANT DELETE, TRUNCATE ON ${schema}.one, ${schema}.two TO colleague`,
    "SET LOCAL ROLE colleague",
    `DELETE FROM ${schema}.one`,
    `TRUNCATE ${schema}.two`,
  ].map((text) => [text])).finally(() => admin.end());
  await using renamed = await openProvider(server, { ...TABLES, schema });
  assert.ifError(await publish(renamed.provider, 1));
  await renamed.sql("TRUNCATE two");
  assert.ifError(await publish(renamed.provider, 0));
  const { bytes } = renamed.provider.statistics();
  await renamed.restart({ maxBytes: undefined });
  await renamed.restart(TABLES);
  assert.equal(renamed.provider.statistics().bytes, bytes, "a new count finds the same bytes");
});

Deno.test("a view that blocks a start is named, and lagging sequences are corrected", async () => {
  await using opened = await openProvider(server, TABLES);
  await opened.sql("CREATE VIEW report AS SELECT * FROM one");
  // PostgreSQL drops a constraint or an index together with its column, so neither blocks a start.
  await opened.sql("ALTER TABLE two ADD CHECK (value > -1), ADD UNIQUE (value)");
  const stop = new AbortController();
  const standby = unopenedProvider(server, {
    schema: opened.schema,
    ingest: [table("two", "level"), table("one", "level")],
  });
  await assert.rejects(
    within("the standby's check", standby.standBy(stop.signal, [])).finally(() => stop.abort()),
    /column value of table one.*: view report depends on/,
  );
  await assert.rejects(
    opened.restart({ ingest: [table("one", "level")] }),
    /view report depends on/,
  );
  await opened.sql("INSERT INTO one VALUES (70, 't', 1, NULL, '{}')");
  await opened.sql("INSERT INTO saguin_subscriptions VALUES ('c', 'f', 80, '{}')");
  await opened.restart(TABLES);
  assert.ifError(await publish(opened.provider, 0));
  assert.deepEqual(
    await opened.sql("SELECT max(_id), nextval('saguin_subscriptions_place_seq') FROM one"),
    [[71, 81]],
  );
});

Deno.test("the manual's commands back up a running broker and restore it", async () => {
  await using opened = await openProvider(server, { ...TABLES, schema: "saguin" });
  assert.ifError(await publish(opened.provider, 0, '{"value": 1}'));
  const follow = async (heading: string) => {
    const commands = example("rfcs/manual/postgresql.md", heading, "sh");
    for (const line of commands.trim().split("\n").filter((line) => line.startsWith("pg_"))) {
      const url = `postgresql://saguin:${PASSWORD}@127.0.0.1:${server.port}/`;
      const [program, ...args] = line.replace("postgresql://saguin@db1.example/plant", server.url)
        .replace("postgresql://saguin@db1.example/", url).split(" ");
      await server.run(program, ...args);
    }
  };
  // The restored broker waits for the lease in the backup, so that lease is shortened.
  await opened.sql("UPDATE saguin_lease SET lease_ms = 1000");
  await follow("Backup");
  await server.sql("public", "CREATE DATABASE restored OWNER saguin");
  await follow("Restore");
  const { url } = targetOf(server.url.replace(/postgres$/, "restored"));
  await using restored = await openProvider(server, { ...TABLES, schema: "saguin", url });
  assert.equal(restored.provider.statistics().bytes, opened.provider.statistics().bytes);
  assert.ifError(await publish(restored.provider, 0));
  assert.equal(restored.provider.append("events").next(), 3);
});

Deno.test("a pooler in transaction mode is refused, and one in session mode works", async () => {
  const [port, file] = [freePort(), `${server.folder}/pgbouncer.ini`];
  const to = `host=127.0.0.1 port=${server.port} dbname=postgres user=saguin password=${PASSWORD}`;
  Deno.writeTextFileSync(
    file,
    `[databases]\nshared = ${to} pool_mode=transaction\nown = ${to} pool_mode=session\n` +
      `[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any\n`,
  );
  const args = [...Deno.uid() === 0 ? ["--user=nobody"] : [], file];
  await using _pooler = new Deno.Command("/usr/sbin/pgbouncer", { args, stderr: "null" }).spawn();
  await until(
    "the pooler",
    () =>
      Deno.connect({ hostname: "127.0.0.1", port }).then(
        (socket) => !void socket.close(),
        () => false,
      ),
  );
  const through = (name: string) =>
    openProvider(server, {
      ...TABLES,
      url: targetOf(`postgresql://saguin@127.0.0.1:${port}/${name}`).url,
    });
  await assert.rejects(through("shared"), /is a connection pooler in transaction mode/);
  await using opened = await through("own");
  assert.ifError(await publish(opened.provider, 0));
});

Deno.test("a password works as with psql, whether SASLprep changes it or prohibits it", async () => {
  for (const [i, password] of ["m\u00b2\u00a0\u00ads", "m\u00b2\u{1f511}"].entries()) {
    await server.sql("public", `CREATE USER meter${i} PASSWORD '${password}' IN ROLE saguin`);
    const { url } = targetOf(
      `postgresql://meter${i}:${encodeURIComponent(password)}@127.0.0.1:${server.port}` +
        "?dbname=postgres&options=-c%20role%3Dsaguin",
    );
    await using opened = await openProvider(server, { url });
    assert.deepEqual(
      await opened.sql(
        "SELECT tableowner FROM pg_tables WHERE schemaname = $1 LIMIT 1",
        opened.schema,
      ),
      [["saguin"]],
    );
  }
});

Deno.test("Q16 a start takes at most 35 round trips, and a SUBSCRIBE with 200 filters at most 5", async () => {
  using relay = new TripCounter(server);
  const routes = [1, 2, 3, 4].map((n) => `{filter: rows/${n}, table: t${n}, columns: {v: REAL}}`);
  await using broker = await BrokerProcess.start((place) =>
    configurationText(place, {
      url: urlOf(relay),
      providerKeys: `schema: ${server.schema()}`,
      channels: "events: {type: append}\njobs: {type: queue}",
      ingest: `routes: [${routes}]`,
    })
  );
  const topics = Array.from({ length: 200 }, (_, n) => `home/${n}/state`);
  {
    using device = await WireClient.connected(broker.port);
    for (const topic of topics) await device.publish({ topic, payload: "on", retain: true });
    await published(device, topics[0], "on", { retain: true });
    using client = await WireClient.connected(broker.port, { clientId: "dashboard" });
    const subscriptions = topics.map((topic, n) => ({
      filter: n % 2 ? topic : `home/${n}/#`,
      qos: 0,
    }));
    const subscribe = async () => {
      await client.subscribe({ subscriptions });
      await client.expectSuback(1, subscriptions.map(() => 0));
      assert.deepEqual((await takenAll(client, 200)).map(({ topic }) => topic), topics);
    };
    // Retention may add round trips of its own to one count, so the SUBSCRIBE may be repeated.
    await until("a SUBSCRIBE with few round trips", async () => await relay.count(subscribe) <= 5);
  }
  // A count that ends late includes the first retention, so the lowest of up to ten counts is used.
  let trips = Infinity;
  for (let attempt = 0; attempt < 10 && trips > 35; attempt++) {
    await broker.stop();
    trips = await relay.count(() => broker.startAgain());
  }
  assert.ok(trips <= 35, `a start took ${trips} round trips`);
});

Deno.test("Q16 a job takes two round trips, and a load of sessions is repeated if its answer is lost", async () => {
  using cable = new Cable(server);
  using relay = new TripCounter(cable);
  await using opened = await openProvider(server, { url: targetOf(urlOf(relay)).url });
  const jobs = opened.provider.queue("jobs");
  const { rows } = jobs as unknown as { rows: { finish(offset: number): Promise<unknown> } };
  const trips = await relay.count(async () => {
    await submit(opened.provider, [enqueued(jobs, message("j", "x"))]);
    await rows.finish(1);
  });
  assert.deepEqual([trips, jobs.depth()], [2, 0]);
  cable.breakAt("DELETE FROM sessions", "answer lost");
  assert.deepEqual([(await opened.provider.sessions().load()).sessions, cable.breaks], [[], 1]);
  assert.deepEqual(await findingsIn(server, opened.schema), []);
});

Deno.test("a message is stored although its indexed texts exceed one index entry", async () => {
  const names = [..."abcdef"];
  const columns = new Map(names.map((name) => [name, "TEXT" as const]));
  await using opened = await openProvider(server, {
    ingest: [{ name: "one", columns, index: [names] }],
  });
  const text = () => crypto.getRandomValues(new Uint8Array(384)).toBase64();
  const payload = JSON.stringify(Object.fromEntries(names.map((name) => [name, text()])));
  assert.ifError(await publish(opened.provider, 0, payload));
  assert.deepEqual(await opened.sql("SELECT length(d), e, length(doc ->> 'e') FROM one"), [[
    512,
    null,
    512,
  ]]);
});

Deno.test("Q16 filters that are read together get the values that they get one by one", async () => {
  await using opened = await openProvider(server);
  const store = opened.provider.latest("state");
  // The values below `a` exceed one read, `b/1` is large, and `c/1` is deleted.
  const sizes = {
    "a/1": 30_000,
    "a/2": 30_000,
    b: 1,
    "b/1": 300_000,
    "b/2": 1,
    "c/1": 1,
    "c/2": 9,
  };
  const more = Array.from({ length: 9 }, (_, i) => [`a/1/${i}`, 30_000] as const);
  const values = [...Object.entries(sizes), ...more, ["c/1", 0] as const];
  for (const [topic, size] of values) {
    await submit(opened.provider, [set(store, message(topic, "x".repeat(size)))]);
  }
  const single = { scan: store.scan.bind(store) } as LatestStore;
  const filter = fc.record({
    filter: fc.constantFrom("a/#", "a/+", "a/1", "b", "b/#", "b/2", "c/#", "c/1", "+/2", "none"),
    from: fc.constantFrom(0, 5),
    deletions: fc.boolean(),
  });
  await fc.assert(
    fc.asyncProperty(fc.array(filter, { minLength: 2, maxLength: 6 }), async (filters) => {
      const [together, oneByOne] = await Promise.all([store, single].map(async (source) => {
        const [scan, topics] = [
          new LatestScan("state", source, filters),
          [] as string[],
        ];
        while (scan.filter !== undefined) {
          for (await scan.read(); scan.value !== undefined; scan.step()) {
            topics.push(`${scan.value.message.topic} ${scan.value.message.payload.length}`);
          }
        }
        return topics;
      }));
      assert.deepEqual(together, oneByOne);
    }),
    { seed: 1, numRuns: 25 * CAMPAIGN },
  );
});
