import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { describeLosses } from "../../../src/storage/damage/salvage/report.ts";
import { BrokerProcess, executable, runToEnd } from "../../support/broker_process.ts";
import { openDatabase, zeroPage } from "../../support/database.ts";
import { sleep } from "../../support/wait.ts";
import { Contents, query, RELEASES } from "../../upgrade/contents.ts";
import { change, enlarge, salvaged, type Site, stored, upTo } from "./support.ts";

const PAGE = 2048;
const NO_LOSS = ["no loss was found"];
const NO_USERS = "DELETE FROM latest_values WHERE channel = '$saguin/users'; " +
  "UPDATE channels SET next = 1 WHERE name = '$saguin/users'";

const namesIn = (folder: string) => Array.from(Deno.readDirSync(folder), ({ name }) => name).sort();
const oldFiles = ({ directory }: Site) =>
  namesIn(`${directory}/old`).map((name) => [name, Deno.readFileSync(`${directory}/old/${name}`)]);
const lossesOf = async (site: Site) => describeLosses(await salvaged(site));
const nextOf = ({ database }: Site, channel: string) =>
  query(database, `SELECT next FROM channels WHERE name = '${channel}'`)[0];
const pages = ({ damaged }: Site, where: string) =>
  query(damaged, `SELECT pageno FROM dbstat WHERE ${where} ORDER BY path`) as number[];

function overwrite(path: string, at: number, length: number, byte = 0): void {
  Deno.writeFileSync(path, Deno.readFileSync(path).fill(byte, at, at + length));
}

function zero({ damaged }: Site, numbers: number[], byte = 0): void {
  for (const page of numbers) overwrite(damaged, (page - 1) * PAGE, PAGE, byte);
}

Deno.test("the files of every release are salvaged whole, and stay as they were", async () => {
  for (const { folder, schema } of RELEASES) {
    using site = stored("killed", folder);
    Deno.writeTextFileSync(`${site.damaged}-shm`, "stale");
    const before = oldFiles(site);
    assert.deepEqual(await lossesOf(site), NO_LOSS);
    assert.deepEqual(oldFiles(site), before);
    assert.deepEqual(namesIn(site.directory), ["broker.db", "old"]);
    const contents = new Contents("killed", { schema });
    await using broker = await BrokerProcess.start(contents.configuration, site);
    await contents.find(broker);
  }
});

Deno.test("--salvage names the lost offsets, and refuses a file that exists, is in use or has nothing", async () => {
  using site = stored();
  const { damaged, database } = site;
  const refuses = async (from: string, to: string, why: RegExp) => {
    const { code, stderr } = await runToEnd(["--salvage", from, to]);
    assert.match(stderr, why);
    assert.equal(code, 1);
  };
  zeroPage(damaged, "records");
  const before = oldFiles(site);
  const { code, stdout } = await runToEnd(["--salvage", damaged, database]);
  assert.match(stdout, /^channel log: lost 9 records, offsets \d+-\d+\n.*: salvaged and checked/);
  assert.deepEqual(
    [code, Deno.statSync(database).mode! & 0o777, oldFiles(site)],
    [0, 0o600, before],
  );
  await refuses(damaged, database, /broker.db exists/);
  zero(site, [1]);
  await refuses(damaged, `${database}2`, /nothing was salvaged: nothing can be read/);
  assert.deepEqual(namesIn(site.directory), ["broker.db", "old"]);
  await using _ = await BrokerProcess.start(new Contents("stopped").configuration, site);
  await refuses(database, `${database}2`, /is held by another broker/);
});

Deno.test("a killed salvage leaves no new file, and the next one cleans up", async () => {
  using site = stored();
  change(site.damaged, `CREATE TABLE many AS ${upTo(50_000)} SELECT i FROM n`);
  const args = ["--salvage", site.damaged, site.database];
  const child = new Deno.Command(executable(), { args, stdout: "null" }).spawn();
  while (!await Promise.race([child.status, sleep(1)])) {
    if (!existsSync(`${site.database}.partial-journal`)) continue;
    child.kill("SIGKILL");
    await child.status;
  }
  // On a loaded machine it can finish before the signal arrives.
  if (!existsSync(site.database)) {
    assert.deepEqual(await lossesOf(site), NO_LOSS);
    assert.deepEqual(namesIn(site.directory), ["broker.db", "old"]);
  }
  assert.deepEqual(query(site.database, "SELECT count(*) FROM many"), [50_000]);
});

Deno.test("damaged indexes and free pages cost nothing, and the user's objects are kept", async () => {
  using site = stored();
  change(
    site.damaged,
    `CREATE VIRTUAL TABLE words USING fts5(text); INSERT INTO words VALUES ('a pump');
    CREATE TABLE odd (constructor); INSERT INTO odd VALUES (CAST(x'e400e4' AS TEXT)), (2.0),
      (9007199254740993), (NULL), (char(65533)), (zeroblob(9000)); ANALYZE`,
  );
  enlarge(site.damaged);
  const contents = (path: string) =>
    [
      // A salvage adds the columns for checksums to the broker's tables.
      `SELECT name, iif(sql GLOB '*qos INTEGER*' OR name IN ('amqp_msg', 'positions'), '', sql) FROM sqlite_schema
        WHERE name NOT GLOB 'sqlite_*' ORDER BY name`,
      "SELECT typeof(constructor) || hex(constructor) FROM odd",
      "SELECT text FROM words('pump')",
      "SELECT name FROM high",
    ].map((sql) => query(path, sql));
  const before = contents(site.damaged);
  const freelist = Buffer.from(Deno.readFileSync(site.damaged)).readUint32BE(32);
  zero(site, [freelist, ...pages(site, "name GLOB 'sqlite_auto*' OR name GLOB 'saguin_seg*'")], 7);
  assert.deepEqual(await lossesOf(site), NO_LOSS);
  assert.deepEqual(contents(site.database), before);
});

Deno.test("a payload whose last page is damaged is lost, and not changed", async () => {
  for (const byte of [0, 7]) {
    using site = stored();
    enlarge(site.damaged);
    change(site.damaged, "DELETE FROM amqp_msg WHERE body_id; DELETE FROM saguin_amqp_body");
    const long = "CAST(printf('%.5000c', 'x') AS BLOB)";
    change(
      site.damaged,
      `UPDATE amqp_msg SET body = ${long}; UPDATE queue_items SET payload = ${long}`,
    );
    const ends = ["amqp_msg", "queue_items"].map((name) => pages(site, `name = '${name}'`).at(-1)!);
    zero(site, ends, byte);
    assert.deepEqual(await lossesOf(site), [
      "channel jobs: lost 1 record, offsets 121",
      "table amqp_msg: lost 1 row",
    ]);
  }
});

Deno.test("sound blobs that end in zeros are kept", async () => {
  for (const zeros of ["1980 + i", PAGE - 4]) {
    using site = stored();
    const blob = `unhex(printf('%.6000c', '7') || hex(zeroblob(${zeros})))`;
    change(site.damaged, `CREATE TABLE padded AS ${upTo(120)} SELECT ${blob} AS b FROM n`);
    assert.match((await lossesOf(site)).join("\n"), /^table padded: .* are kept; cannot tell.*$/);
    assert.deepEqual(query(site.database, "SELECT count(*) FROM padded"), [120]);
  }
});

Deno.test("a report marks partial counts, names doubtful channels, and counts no placeholder", async () => {
  using site = stored();
  enlarge(site.damaged);
  const { entries } = await salvaged(site);
  zero(site, pages(site, "name = 'records' AND path = '/001/'"));
  const report = await salvaged(site);
  assert.equal(report.lostRecords.reduce((sum, loss) => sum + loss.count, report.entries), entries);
  zero(
    site,
    pages(
      site,
      "name IN ('visits', 'by_site') AND path = '/000/' OR name = 'visits' AND path = '/' OR " +
        "path = '/' AND name IN (SELECT name FROM sqlite_schema WHERE tbl_name IN ('queue_items', 'latest_values'))",
    ),
  );
  const said = (await lossesOf(site)).join("\n");
  assert.match(said, /table visits: lost at least \d+ rows/);
  assert.match(said, /channel state, .*channel jobs.*: cannot tell whether records are lost/);
  assert.equal(said.match(/cannot tell how many/g)!.length, 1);
});

Deno.test("records with far rowids are found between a lost first and last page", async () => {
  using site = stored();
  change(site.damaged, "UPDATE records SET rowid = rowid + 1e9");
  const leaves = pages(site, "name = 'records' AND pagetype = 'leaf'");
  const ends = [leaves[0], leaves.at(-1)!];
  const [count] = query(site.damaged, `SELECT sum(ncell) FROM dbstat WHERE pageno IN (${ends})`);
  zero(site, ends);
  const { lostRecords } = await salvaged(site);
  assert.equal(lostRecords.reduce((sum, loss) => sum + loss.count, 0), count);
});

Deno.test("a cut within a page changes no row", async () => {
  using site = stored();
  change(site.damaged, `CREATE TABLE many AS ${upTo(5_000)} SELECT 1111111 AS n FROM n`);
  Deno.truncateSync(site.damaged, Deno.statSync(site.damaged).size - 1);
  assert.deepEqual(await lossesOf(site), ["table many: cannot tell how many rows are lost"]);
  assert.deepEqual(query(site.database, "SELECT DISTINCT n FROM many"), [1_111_111]);
});

Deno.test("no single page of the schema but the first costs the records", async () => {
  using sound = stored();
  for (const page of pages(sound, "name = 'sqlite_schema'").slice(1)) {
    using site = stored();
    zero(site, [page]);
    const { lostRecords, uncounted } = await salvaged(site);
    assert.deepEqual([lostRecords, nextOf(site, "log")], [[], 2_102]);
    assert.match(uncounted[0], /list of tables is damaged/);
  }
});

Deno.test("S311 without counters, the index or a position shows the used offsets", async () => {
  for (const [lost, next] of [["positions", 2_102], ["sqlite_autoindex_records_1", 2_005]]) {
    using site = stored();
    change(
      site.damaged,
      "UPDATE positions SET offset = 2000, beyond = '2 3' WHERE channel = 'log'",
    );
    zero(site, pages(site, `name IN ('channels', 'records', '${lost}') AND path = '/'`));
    const said = (await lossesOf(site)).filter((line) => line.includes("counters are lost"));
    assert.deepEqual(said.map((line) => /channel log[,:]/.test(line)), [true]);
    assert.equal(nextOf(site, "log"), next);
  }
});

Deno.test("S311 wild offsets make no placeholders", async () => {
  for (
    const wild of [
      "records SET offset = 1e14 WHERE offset = 700",
      "positions SET offset = 1e14 WHERE channel = 'log'",
      "channels SET next = 1e14 WHERE name = 'log'",
      "channels SET floor = -1e18 WHERE name = 'log'",
    ]
  ) {
    using site = stored();
    change(site.damaged, `UPDATE ${wild}`);
    assert.notDeepEqual(await lossesOf(site), NO_LOSS);
    assert.equal(nextOf(site, "log"), 2_102);
  }
});

Deno.test("rights are at risk only if users or restrictions may be among the losses", async () => {
  const values = "name GLOB '*latest_values*' AND path = '/'";
  for (
    const [sql, where, rights] of [
      ["", "name = 'latest_values' AND path = '/'", ["users"]],
      ["", values, ["users"]],
      [NO_USERS, values, []],
      [NO_USERS, "name IN ('latest_values', 'channels')", []],
      [
        "",
        "name IN ('channels', 'sessions', 'amqp_queue', 'sqlite_autoindex_latest_values_1')",
        [],
      ],
      ["", "name = 'latest_values' AND path = '/000/'", []],
      ["", "name = 'saguin_amqp_definition'", ["amqp_permissions"]],
      ["DELETE FROM saguin_amqp_definition", "name = 'saguin_amqp_definition'", []],
    ] as const
  ) {
    using site = stored();
    change(site.damaged, sql);
    zero(site, pages(site, where));
    assert.deepEqual((await salvaged(site)).rights, rights, where);
  }
});

Deno.test("commits behind damage in the -wal are a loss, and a torn last one is a doubt", async () => {
  using site = stored();
  const log = `${site.damaged}-wal`;
  const database = openDatabase(site.damaged);
  database.exec(`UPDATE meta SET created_at = 1; ${NO_USERS}; UPDATE meta SET created_at = 2`);
  const [file, frames] = [site.damaged, log].map((path) => Deno.readFileSync(path));
  database.close();
  Deno.writeFileSync(site.damaged, file);
  for (const at of [0, 16, 500]) {
    Deno.writeFileSync(log, frames);
    overwrite(log, at, 8, 7);
    assert.match((await lossesOf(site)).join("\n"), /^run-time users .*\nthe -wal file is damaged/);
  }
  Deno.writeFileSync(log, frames.subarray(0, -100));
  assert.match(
    (await lossesOf(site)).join("\n"),
    /^the -wal .* cannot tell whether commits followed$/,
  );
});
