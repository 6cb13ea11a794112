/** The upgrade of a schema: with a role that may not do it, behind a lock, and killed. */
import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";
import { Lock, SCHEMA_VERSION } from "../../../src/storage/postgresql/schema/schema.ts";
import { BrokerProcess, configurationText, runToEnd } from "../../support/broker_process.ts";
import { left, published, subscribed, taken, takenAll } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { hasHistory, LAST_RELEASE, releasedCommand } from "../../support/releases.ts";
import { until, within } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { PASSWORD, serverOfFile } from "./support/server.ts";
import { dump, restore } from "./support/stored.ts";

const server = await serverOfFile();
await server.sql("public", `CREATE USER weak PASSWORD '${PASSWORD}'`);
const WEAK_URL = server.url.replace("saguin:", "weak:");
const WITH_RELEASE = { ignore: !hasHistory() };
const READER = { clientId: "reader", cleanStart: false, properties: { sessionExpiry: 3_600 } };

const value = async (schema, sql) => (await server.sql(schema, sql))[0][0];
const versionOf = (schema) => value(schema, "SELECT version FROM meta");

function configuration(schema, url = server.url, keys = "", broker = undefined) {
  const providerKeys = `schema: ${schema}\n${keys}`;
  const channels = "log: {type: append, upgrade_qos: true}";
  return (place) => configurationText(place, { url, providerKeys, channels, broker });
}

function startReleased(text, ready = undefined) {
  return BrokerProcess.start(text, undefined, () => releasedCommand(LAST_RELEASE), ready);
}

/** Writes a file whose port is free, so that it can be checked or started beside a broker. */
function fileOf(text): string {
  const file = `${server.folder}/saguin.yaml`;
  Deno.writeTextFileSync(file, text({ port: freePort() }));
  return file;
}

/** Lets the role `weak` read and write the rows, and nothing else. */
async function grantRows(schema): Promise<void> {
  for (
    const rights of [
      "USAGE ON SCHEMA",
      "SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA",
      "ALL ON ALL SEQUENCES IN SCHEMA",
    ]
  ) await server.sql(schema, `GRANT ${rights} ${schema} TO weak`);
  await server.sql(schema, "REVOKE UPDATE ON meta FROM weak");
}

/** Returns the statements that the strict check prints, after a start has printed the same. */
async function refusedStatements(schema, text): Promise<string> {
  const checked = await runToEnd(["--check-config", fileOf(text), "--strict"]);
  const started = await runToEnd(["--config", fileOf(text)]);
  const [statements, atStart] = [checked, started].map(({ code, stderr }) => {
    assert.match(stderr, new RegExp(`${schema}.*the role weak may not upgrade the schema`));
    assert.equal(code, 1);
    return stderr.match(/^ {4}.*;$/gm).join("\n");
  });
  assert.equal(atStart, statements);
  return statements;
}

async function expectCheckPasses(text): Promise<void> {
  const { code, stdout, stderr } = await runToEnd(["--check-config", fileOf(text), "--strict"]);
  assert.doesNotMatch(stdout + stderr, /will not start|not read/);
  assert.equal(code, 0);
}

const runAsOwner = (statements) => restore(server, new TextEncoder().encode(statements));

for (const keys of ["", "max_bytes: 64MiB"]) {
  const name = `the owner's statements let a weak role upgrade, and spare the old broker ${keys}`;
  Deno.test(name, WITH_RELEASE, async () => {
    const schema = server.schema();
    await using broker = await startReleased(configuration(schema, server.url, keys));
    await grantRows(schema);
    const text = configuration(schema, WEAK_URL, keys);
    await broker.restart("stop", { text });
    using reader = await WireClient.connected(broker.port, READER);
    await subscribed(reader, "log/#");
    await reader.disconnect();
    using writer = await WireClient.connected(broker.port, { clientId: "writer" });
    await published(writer, "log/a", "before");

    const owner = () => value(schema, "SELECT owner FROM saguin_owner");
    const before = await owner();
    const statements = await refusedStatements(schema, text);
    assert.deepEqual([await versionOf(schema), await owner()], [2, before]);
    await runAsOwner(statements);
    await expectCheckPasses(text);
    await published(writer, "log/a", "between");
    // The machine may restart before the upgrade.
    await broker.restart("stop");
    assert.doesNotMatch(broker.lines.join("\n"), /level=error/i);

    broker.command = undefined;
    await broker.restart("stop", { awaited: /storage is upgraded/ });
    assert.equal(await versionOf(schema), SCHEMA_VERSION);
    using back = await WireClient.connected(broker.port, READER);
    await taken(back, "log/a", "before");
    await taken(back, "log/a", "between");
    if (keys === "") return;
    await broker.stop();
    await server.sql(schema, "UPDATE positions SET filter_progress = 'counted'");
    assert.equal(
      await value(
        schema,
        `SELECT sum(bytes)::int FROM (SELECT name, bytes FROM saguin_usage
          UNION ALL SELECT name, bytes FROM saguin_growth) AS counts WHERE name = 'positions'`,
      ),
      await value(
        schema,
        "SELECT sum(96 + length(concat(channel, reader, beyond, filter_progress)))::int FROM positions",
      ),
    );
  });
}

for (const stored of ["in a note", "with a stale stamp"]) {
  Deno.test(`a replay whose progress is stored ${stored} skips nothing`, WITH_RELEASE, async () => {
    const schema = server.schema();
    const replaying = (url) => (place) => `defaults: 2027\n${configuration(schema, url)(place)}`;
    await using broker = await startReleased(replaying(server.url));
    if (stored === "in a note") {
      await grantRows(schema);
      await broker.restart("stop", { text: replaying(WEAK_URL) });
    }
    using writer = await WireClient.connected(broker.port, { clientId: "writer" });
    for (const word of ["b1", "b2", "c1", "c2"]) await published(writer, `log/${word[0]}`, word);
    // The records of c fill the window, so those of b are still owed.
    const properties = { ...READER.properties, receiveMaximum: 2 };
    const reader = await WireClient.connected(broker.port, { ...READER, properties });
    await subscribed(reader, "log/c", 2);
    for (const word of ["c1", "c2"]) await reader.expectPublish("log/c", word);
    await subscribed(reader, "log/b", 2);
    await left(reader);
    await broker.stop();

    const notes = () =>
      value(schema, "SELECT count(*) FROM latest_values WHERE topic ^@ 'progress/'");
    if (stored === "in a note") {
      assert.equal(await notes(), 1);
      await runAsOwner(await refusedStatements(schema, replaying(WEAK_URL)));
    } else await server.sql(schema, "UPDATE positions SET last_seen = last_seen + 1");
    broker.command = undefined;
    await broker.startAgain();
    await broker.restart("kill");
    assert.equal(await notes(), 0);
    const stamped = "SELECT count(*) FROM positions WHERE filter_progress ~ '^[0-9]+:'";
    assert.equal(await value(schema, stamped), 0);
    using back = await WireClient.connected(broker.port, READER);
    const words = (await takenAll(back, 4)).map(({ payload }) => new TextDecoder().decode(payload));
    assert.deepEqual(words.sort(), ["b1", "b2", "c1", "c2"]);
  });
}

Deno.test("the statements for the oldest schema fail while its broker runs, and then suffice", async () => {
  const file = new URL("../../../fixtures/stored/schema-21/postgresql.sql.gz", import.meta.url);
  await restore(server, gunzipSync(Deno.readFileSync(file)));
  await server.sql("saguin", "UPDATE saguin_lease SET lease_ms = 1");
  await grantRows("saguin");
  const text = configuration("saguin", WEAK_URL);
  const before = await dump(server);
  const statements = await refusedStatements("saguin", text);
  const running = await server.session("saguin");
  await running.run([[`SELECT pg_advisory_lock(${Lock.Owner}, 'saguin'::regnamespace::int)`]]);
  await assert.rejects(runAsOwner(statements), /stop the broker first/);
  await running.run([["SELECT pg_advisory_unlock_all()"]]);
  await running.end();
  assert.equal(await dump(server), before);

  await runAsOwner(statements);
  await expectCheckPasses(text);
  await using _ = await BrokerProcess.start(text);
  assert.equal(await versionOf("saguin"), SCHEMA_VERSION);
});

Deno.test(
  "an upgrade gives up behind a lock, survives a kill, and rewrites no message",
  WITH_RELEASE,
  async () => {
    const schema = server.schema();
    await using broker = await startReleased(configuration(schema));
    using writer = await WireClient.connected(broker.port, { clientId: "writer" });
    await published(writer, "log/a", "kept");
    await broker.stop();
    const rows = () => server.sql(schema, "SELECT xmin::text, ctid::text, payload FROM records");
    const before = await rows();
    const other = await server.session(schema);
    await using _ = { [Symbol.asyncDispose]: () => other.end() };

    await other.run([["BEGIN"], ["LOCK positions IN ACCESS SHARE MODE"]]);
    const impatient = configuration(schema, server.url, "wait_for_database: 1s");
    const { code, stderr } = await runToEnd(["--config", fileOf(impatient)]);
    assert.match(stderr, /has waited 1000 ms for a table that another session uses/);
    assert.equal(code, 1);

    // The last statement of the upgrade waits for this lock, when all the others have run.
    await other.run([["ROLLBACK"]]);
    await other.run([["BEGIN"], ["LOCK meta IN SHARE MODE"]]);
    broker.command = undefined;
    broker.configure(configuration(schema, server.url, "wait_for_database: 1h"));
    broker.launch();
    const WAITING = "FROM pg_locks WHERE NOT granted AND relation = 'meta'::regclass";
    await until("the upgrade to wait", () => value(schema, `SELECT count(*) ${WAITING}`));
    await broker.kill();
    await server.sql(schema, `SELECT pg_terminate_backend(pid, 60000) ${WAITING}`);
    await other.run([["ROLLBACK"]]);
    assert.equal(await versionOf(schema), 2);

    await broker.startAgain();
    assert.equal(await versionOf(schema), SCHEMA_VERSION);
    assert.deepEqual(await rows(), before);
  },
);

Deno.test(
  "the last release refuses an upgraded schema by name, also as a waiting standby",
  WITH_RELEASE,
  async () => {
    const schema = server.schema();
    await using active = await startReleased(configuration(schema));
    const asStandby = configuration(schema, server.url, "", "standby: true");
    await using standby = await startReleased(asStandby, () => Promise.resolve(true));
    await standby.line(/stands by/, 120_000);
    // The new broker must win the race for the schema.
    standby.signal("SIGSTOP");
    active.command = undefined;
    await active.restart("stop");
    await active.stop();
    standby.signal("SIGCONT");
    const refusal = new RegExp(`schema version ${SCHEMA_VERSION} .*start the newer saguin`);
    await standby.line(refusal);
    await standby.kill();

    for (const text of [asStandby, configuration(schema)]) {
      standby.lines.length = 0;
      standby.configure(text);
      standby.launch();
      assert.equal((await within("its end", standby.ended, 120_000)).code, 1);
      await standby.line(refusal);
    }
  },
);
