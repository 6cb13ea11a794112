import assert from "node:assert/strict";
import { postgresqlToSqlite } from "../../../src/storage/migrate/postgresql_to_sqlite.ts";
import { sqliteToPostgresql } from "../../../src/storage/migrate/sqlite_to_postgresql.ts";
import {
  assertLateRowsAreRepaired,
  assertMeansAreDirectSums,
  HOURLY,
  MINUTE,
  PLUGS,
  plugsOn,
  releasedRollup,
  T0,
} from "../../ingest/means.ts";
import { openDatabase } from "../../support/database.ts";
import { serverOfFile, targetOf } from "./support/server.ts";
import { openProvider } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("the mean over time is the direct sum, from rows and from a rollup", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS], acknowledge: "committed" });
  await assertMeansAreDirectSums(opened.provider, 25);
});

Deno.test("a late row's bucket gets its mean again, while it has its rows", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  await assertLateRowsAreRepaired(opened.provider, async () => {
    await opened.restart();
    return opened.provider;
  });
});

Deno.test(
  releasedRollup({ url: server.url }, async (_, sql) => [...await server.sql("saguin", sql)]),
);

/** Adds an hour whose mean over time is 60, and that of its readings 40. */
async function heldIn(provider, topic) {
  const plugs = plugsOn(provider);
  await plugs.add(topic, [[T0, 120], [T0 + MINUTE, 0], [T0 + 2 * MINUTE, 0]]);
  await plugs.rollUp();
  const { rows, isEstimate } = await plugs.ask("hourly", topic, { figures: ["held"] });
  return [rows[0][1], isEstimate];
}

Deno.test("a rollup that may not get the column works with estimates, and says why", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  await opened.sql("ALTER TABLE hourly DROP COLUMN power_held");
  await opened.sql("CREATE PUBLICATION copied FOR TABLE hourly");
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*table=hourly.*logical replica/);
  await opened.sql("DROP PUBLICATION copied");

  // The role may do all with the tables, but does not own the rollup.
  await opened.provider.close();
  await opened.sql("CREATE ROLE limited LOGIN PASSWORD 'word'");
  await opened.sql(`GRANT ALL ON SCHEMA ${opened.schema} TO limited`);
  for (const kind of ["TABLES", "SEQUENCES"]) {
    await opened.sql(`GRANT ALL ON ALL ${kind} IN SCHEMA ${opened.schema} TO limited`);
  }
  const url = server.url.replace(/\/\/.*@/, "//limited:word@");
  await opened.restart(targetOf(url, opened.schema));
  const warning = opened.lines.pop();
  assert.match(warning, /cannot get its columns.*must be owner/);
  assert.deepEqual(await heldIn(opened.provider, "a"), [40, true]);

  for (const sql of JSON.parse(/sql=(".*")/.exec(warning)[1]).split("; ")) await opened.sql(sql);
  await opened.restart();
  assert.deepEqual([await heldIn(opened.provider, "b"), opened.lines], [[60, false], []]);
});

Deno.test("a rollup that grows beyond 90 values, and then wide, gives estimates", async () => {
  const withValues = (length) => {
    const values = Array.from({ length }, (_, i) => i === 0 ? "power" : `v${i}`);
    const columns = new Map(values.map((name) => [name, "REAL"]));
    return { ingest: [{ ...PLUGS, columns, rollups: [{ ...HOURLY, values }] }] };
  };
  await using opened = await openProvider(server, withValues(89));
  for (const [length, held] of [[90, [60, false]], [91, [40, true]], [120, [40, true]]]) {
    await opened.restart(withValues(length));
    assert.deepEqual(await heldIn(opened.provider, `of/${length}`), held);
  }
  assert.deepEqual(opened.lines, []);
});

Deno.test("a migration carries the means, and takes a rollup that lacks their column", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  await heldIn(opened.provider, "a");
  await opened.provider.close();
  const path = `${server.folder}/means.db`;
  const stamp = { revision: "0123456789abcdef", now: 1n };
  const report = { progress() {}, copied() {}, note: assert.fail };
  await postgresqlToSqlite(path, targetOf(server.url, opened.schema), stamp, report);
  for (const held of [60, null]) {
    const schema = server.schema();
    await sqliteToPostgresql(path, targetOf(server.url, schema), stamp, report);
    assert.deepEqual(
      [...await server.sql(schema, "SELECT power_avg, power_held FROM hourly")],
      [[
        40,
        held,
      ]],
    );
    await opened.restart(targetOf(server.url, schema));
    assert.deepEqual(await heldIn(opened.provider, "b"), [60, false]);
    if (held === null) break;
    using database = openDatabase(path);
    database.exec("ALTER TABLE hourly DROP COLUMN power_held");
  }
});

Deno.test("the means stay the broker's in a dump that is restored", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  await opened.provider.close();
  const to = ["-h127.0.0.1", `-p${server.port}`, "-Upostgres", "-dpostgres"];
  await server.run("pg_dump", ...to, "-Fc", `-n${opened.schema}`, "-fmeans.dump");
  await opened.sql(`DROP SCHEMA ${opened.schema} CASCADE`);
  await server.run("pg_restore", ...to, "means.dump");
  await opened.restart();
  assert.deepEqual(await heldIn(opened.provider, "a"), [60, false]);
});

Deno.test("a rollup waits for its column while a user's function names it", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  for (
    const sql of [
      "ALTER TABLE hourly DROP COLUMN power_held",
      "CREATE TABLE archive AS SELECT * FROM hourly",
      "GRANT ALL ON archive TO PUBLIC",
      `CREATE FUNCTION snap() RETURNS void LANGUAGE plpgsql
        AS $$BEGIN INSERT INTO archive SELECT * FROM Hourly; END$$`,
      `CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql
        AS $$BEGIN PERFORM snap(); RETURN NULL; END$$`,
      "CREATE TRIGGER mine AFTER INSERT ON plugs EXECUTE FUNCTION keep()",
    ]
  ) await opened.sql(sql);
  for (const [topic, sql] of [["a", "SELECT 1"], ["b", "DROP TABLE hourly"]]) {
    await opened.sql(sql);
    await opened.restart();
    assert.match(opened.lines.pop() ?? "", /cannot get its columns.*function snap/, sql);
    assert.deepEqual(await heldIn(opened.provider, topic), [40, true]);
  }

  await opened.sql("DROP FUNCTION snap, keep CASCADE");
  await opened.sql("CREATE FUNCTION old() RETURNS SETOF hourly LANGUAGE sql AS 'TABLE archive'");
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*function old/);

  await opened.sql("DROP FUNCTION old");
  await opened.sql(`CREATE FUNCTION copy(name text) RETURNS void LANGUAGE plpgsql
    AS $$BEGIN EXECUTE 'INSERT INTO archive TABLE ' || name; END$$`);
  await opened.sql(`CREATE FUNCTION built() RETURNS trigger LANGUAGE plpgsql
    AS $$BEGIN PERFORM copy('hour' || 'ly'); RETURN NULL; END$$`);
  await opened.sql("CREATE TRIGGER built AFTER INSERT ON plugs EXECUTE FUNCTION built()");
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*trigger built/);

  await opened.sql("DROP TRIGGER built ON plugs");
  await opened.sql(
    "CREATE TRIGGER progress AFTER DELETE ON saguin_rollups EXECUTE FUNCTION built()",
  );
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*trigger progress/);

  await opened.sql("DROP FUNCTION built, copy CASCADE");
  await opened.sql("CREATE TABLE shifts (at int)");
  await opened.sql(`CREATE FUNCTION own() RETURNS trigger LANGUAGE plpgsql
    AS $$BEGIN EXECUTE 'INSERT INTO archive TABLE hour' || 'ly'; RETURN NULL; END$$`);
  await opened.sql("CREATE TRIGGER own AFTER INSERT ON shifts EXECUTE FUNCTION own()");
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*trigger own/);

  await opened.sql("DROP FUNCTION own CASCADE");
  await opened.sql("CREATE FUNCTION other() RETURNS int LANGUAGE sql AS 'SELECT 1 AS hourly_sum'");
  await opened.restart();
  assert.deepEqual([await heldIn(opened.provider, "c"), opened.lines], [[60, false], []]);
});

Deno.test("a user's trigger and a user's column keep working, with estimates", async () => {
  await using opened = await openProvider(server, { ingest: [PLUGS] });
  await opened.sql("ALTER TABLE hourly DROP COLUMN power_held");
  await opened.sql("CREATE TABLE archive AS SELECT * FROM hourly");
  await opened.sql("GRANT ALL ON archive TO PUBLIC");
  await opened.sql(`CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql
    AS $$BEGIN INSERT INTO archive SELECT new.*; RETURN new; END$$`);
  await opened.sql(
    "CREATE TRIGGER mine AFTER INSERT ON hourly FOR EACH ROW EXECUTE FUNCTION keep()",
  );
  await opened.restart();
  assert.match(opened.lines.pop(), /cannot get its columns.*trigger mine.*ADD COLUMN/);
  assert.deepEqual(await heldIn(opened.provider, "a"), [40, true]);

  await opened.sql("DROP TRIGGER mine ON hourly");
  await opened.sql("ALTER TABLE hourly ADD COLUMN power_held float8");
  await opened.sql("UPDATE hourly SET power_held = 7");
  await opened.restart();
  assert.deepEqual([await heldIn(opened.provider, "b"), opened.lines], [[40, true], []]);
  const own = await opened.sql("SELECT power_held FROM hourly ORDER BY _topic");
  assert.deepEqual([...own], [[7], [null]]);

  // A migration does not take it for a mean either.
  await opened.provider.close();
  const path = `${server.folder}/own_column.db`;
  const stamp = { revision: "0123456789abcdef", now: 1n };
  const report = { progress() {}, copied() {}, note() {} };
  await postgresqlToSqlite(path, targetOf(server.url, opened.schema), stamp, report);
  const counted = "SELECT count(power_held) AS means FROM hourly";
  {
    using database = openDatabase(path);
    assert.equal(database.prepare(counted).get().means, 0);
    database.exec(`ALTER TABLE hourly DROP power_held; ALTER TABLE hourly ADD power_held REAL;
      UPDATE hourly SET power_held = 7`);
  }
  const schema = server.schema();
  await sqliteToPostgresql(path, targetOf(server.url, schema), stamp, report);
  assert.deepEqual([...await server.sql(schema, counted)], [[0]]);
});
