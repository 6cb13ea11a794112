import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { EMPTY_START } from "../../../src/storage/backup/empty_start.ts";
import { SqliteProvider } from "../../../src/storage/sqlite/provider.ts";
import { command } from "../../support/same_thread.ts";
import { DAY, HOUR } from "../../support/server.ts";
import { BackedUpSite } from "./site.ts";

const KIND = "missing_database";

/** Returns a stopped site that has data and a backup of it. */
async function withBackup(site = new BackedUpSite()): Promise<BackedUpSite> {
  site.configure({ ingest: "routes: [{filter: log/#, table: readings, columns: {n: INTEGER}}]" });
  await site.start();
  await site.publish(["log/a", { n: 1 }], ["log/b", { n: 2 }], ["set", "21", { retain: true }]);
  await site.nextBackup();
  assert.deepEqual(site.alerts(), {});
  assert.equal(isTracked(site), false);
  await site.stop();
  return site;
}

const isTracked = (site) => existsSync(site.place.database + EMPTY_START);
const alerted = (site) => site.eventually("the alert", () => site.alerts()[KIND]);
const resolved = (site) => site.eventually("the end of the alert", () => !site.alerts()[KIND]);

async function startWithoutDatabase(site: BackedUpSite): Promise<string> {
  await site.stop();
  Deno.removeSync(site.place.database);
  await site.start();
  return await alerted(site);
}

/** A shell splits the alert's command into its words. */
async function runCommandOf(alert: string): Promise<void> {
  const [, words] = /run saguin (.*?) while/.exec(alert);
  const { stdout } = await new Deno.Command("sh", { args: ["-c", `printf '%s\\n' ${words}`] })
    .output();
  const { code, stderr } = await command(...new TextDecoder().decode(stdout).trim().split("\n"));
  assert.equal(code, 0, stderr);
}

/** Every start begins at the same nanosecond of 1970. */
class SiteWithoutClock extends BackedUpSite {
  override start(): Promise<void> {
    const boot = this.time.monotonic();
    this.time.wall = () => BigInt(20_000 + this.time.monotonic() - boot) * 1_000_000n;
    return super.start();
  }
}

for (const [board, Site] of [["with", BackedUpSite], ["without", SiteWithoutClock]] as const) {
  Deno.test(`after a missing database and twenty backups, the alert's command brings all back (${board} a clock)`, async () => {
    await using site = await withBackup(new Site());
    const [good] = site.backups();
    const alert = await startWithoutDatabase(site);
    assert.match(alert, new RegExp(`${good} \\(\\d+ KiB\\).*discards newer data`));
    await site.publish(["log/a", { n: 3 }]);
    for (let day = 1; day <= 20; day++) {
      await site.nextBackup();
      if (day === 3) await site.restart(30 * DAY);
      if (day < 7) assert.equal(site.alerts()[KIND], alert);
      if (day === 7) await resolved(site);
    }
    assert.equal(site.backups().length, 3);
    await site.stop();
    await runCommandOf(alert);
    await site.start();
    assert.deepEqual(site.payloads("log"), ['{"n":1}', '{"n":2}']);
    assert.deepEqual(site.sql("SELECT n FROM readings"), [1, 2]);
    assert.deepEqual(
      site.sql("SELECT CAST(payload AS TEXT) FROM latest_values WHERE topic = 'set'"),
      ["21"],
    );
    await site.nextBackup();
    assert.deepEqual(site.alerts(), {});
  });
}

Deno.test("the check tells of a file of 0 bytes, whose alert outlasts a failed start and ends with a restore", async () => {
  await using site = await withBackup(new BackedUpSite({ spawn: undefined }));
  const check = async () => (await command("--check-config", site.file)).stdout;
  assert.doesNotMatch(await check(), /no database/);
  Deno.removeSync(site.place.database);
  assert.match(await check(), /^There is no database at \S+ yet/m);
  Deno.writeTextFileSync(site.place.database, "");
  assert.match(await check(), /^There is no database at \S+ yet/m);
  site.configure({
    sqlite: class extends SqliteProvider {
      override addStores = () => Promise.reject(new Error("the start fails late"));
    },
  });
  await assert.rejects(site.start(), /fails late/);
  site.configure({ sqlite: undefined });
  await site.start();
  const alert = await alerted(site);
  assert.match((await site.problems(KIND))[0], /^warning: Storage store began empty/);
  await site.stop();
  await runCommandOf(alert);
  assert.equal(isTracked(site), false);
});

Deno.test("the alert follows the backups, outlasts a garbled file, and ends when the database is back", async () => {
  await using site = await withBackup();
  const { database, directory } = site.place;
  Deno.copyFileSync(database, `${directory}/original`);
  await startWithoutDatabase(site);
  Deno.renameSync(site.folder, `${directory}/away`);
  await resolved(site);
  await site.stop();
  Deno.renameSync(`${directory}/away`, site.folder);
  Deno.writeTextFileSync(database + EMPTY_START, '{"leftMs":');
  await site.start();
  await alerted(site);
  assert.equal(site.logged("cannot keep track of a database that began empty"), 1);
  await site.nextBackup();
  await site.stop();
  Deno.renameSync(`${directory}/original`, database);
  await site.start();
  await site.eventually("the end of the problem", () => !isTracked(site));
  assert.deepEqual(await site.problems(KIND), []);
});

Deno.test("a new database that loses meta does not pass for the old one, and a second loss offers both", async () => {
  await using site = new BackedUpSite();
  await site.start();
  await site.publish(["log/a", "x".repeat(500_000)]);
  await site.nextBackup();
  const [good] = site.backups();
  const alert = await startWithoutDatabase(site);
  site.sql("DELETE FROM meta");
  for (let day = 0; day < 3; day++) await site.nextBackup();
  assert.deepEqual(site.alerts(), { [KIND]: alert });
  const latest = site.backups().at(-1);
  assert.match(
    await startWithoutDatabase(site),
    new RegExp(`largest, run .*${good}.*latest, run .*${latest}`),
  );
});

Deno.test("a reset raises only salvage and spares the last backup, and the page has the newest", async () => {
  await using site = await withBackup();
  const [good] = site.backups();
  Deno.writeFileSync(site.place.database, new Uint8Array(8_192).fill(7));
  await site.start();
  await site.nextBackup();
  await site.nextBackup();
  assert.deepEqual(Object.keys(site.alerts()), ["salvage"]);
  assert.equal(site.backups()[0], good);
  await site.restart(5 * HOUR);
  const row = await site.eventually(
    "the last backup",
    async () => (await site.answer("overview/providers")).rows.find((each) => each.backup_file),
  );
  assert.equal(row.backup_file, `${site.folder}/${site.backups()[2]}`);
  assert.equal(Math.floor(row.backup_age_seconds / 3_600), 5);
});
