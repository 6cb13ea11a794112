/**
 * A year of a site whose channels and tables have no period. Its bounds are so tight that a limit of
 * seven days would just have managed its busiest week.
 */
import assert from "node:assert/strict";
import { mock } from "node:test";
import { onThisThread } from "../../storage/backup/site.ts";
import { DAY, MINUTE } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { KIB, reading, RoomSite } from "./room_site.ts";

const MIB = KIB * KIB;
const SEVEN_DAYS = "default_retention_period: 7d";

/** Publishes about 100 KiB, and five times as much in one week of the summer. */
async function liveADay(site: RoomSite, day: number): Promise<void> {
  const count = day >= 200 && day < 207 ? 15 : 3;
  const some = (level: string) =>
    Array.from({ length: count }, (_, n) => [`${level}/${n}`, reading(15 * KIB)] as const);
  await site.publish(...some("log"), ...some("row"), [`state/day-${day}`, reading(KIB)]);
}

async function assertKeptMost(site: RoomSite): Promise<void> {
  assert.ok(Math.max(...await site.rows()) > 20, "rows are kept for longer than a week");
  assert.ok(site.count("log") > 3 * 20, "and so are records");
  assert.ok(await site.broker.routes.channel("state").store.get("state/day-364"));
  site.assertNoErrors();
}

/**
 * Makes every folder report a disk of `size` bytes, of which the site's files take their part. The
 * test's own process can mount nothing. `leastFree` tells whether a real disk would have been full.
 */
function smallDisk({ place }: RoomSite, size: number) {
  const fs = process.getBuiltinModule("node:fs");
  const used = () =>
    fs.readdirSync(place.directory, { recursive: true }).reduce(
      (sum, name) =>
        sum +
        (fs.statSync(`${place.directory}/${name}`, { throwIfNoEntry: false })?.blocks ?? 0) * 512,
      0,
    );
  const disk = { foreign: 0, leastFree: size, [Symbol.dispose]: () => mock.restoreAll() };
  const statfs = () => {
    const free = size - used() - disk.foreign;
    disk.leastFree = Math.min(disk.leastFree, free);
    return { type: 0xef53, bsize: 1, blocks: size, bfree: free, bavail: free };
  };
  mock.method(fs, "statfsSync", statfs);
  mock.method(fs.promises, "statfs", () => Promise.resolve(statfs()));
  return disk;
}

function backedUpSite(options = {}, check = "pages"): RoomSite {
  const site = new RoomSite({ spawn: onThisThread, ...options });
  const folder = `${site.place.directory}/backups`;
  Deno.mkdirSync(folder);
  site.configure({
    providerKeys:
      `backup_dir: ${folder}\nbackup_interval: 1d\nbackup_keep: 2\nbackup_check: ${check}`,
  });
  return site;
}

async function nextBackup(site: RoomSite, afterMs = DAY) {
  const ended = () => site.log.lines.filter(({ msg }) => /^made a backup|backup failed$/.test(msg));
  const before = ended().length;
  await site.run(afterMs);
  await until("a backup", () => ended().length > before);
  assert.equal(ended().at(-1).msg, "made a backup", JSON.stringify(ended().at(-1)));
}

Deno.test("a year under max_bytes refuses no publish, and raises no problem of storage", async () => {
  await using site = await RoomSite.start({ providerKeys: "max_bytes: 5MiB" });
  for (let day = 0; day < 365; day++) {
    await liveADay(site, day);
    await site.run(DAY);
    if (day % 91 === 90) await site.restart();
    if (day % 30 === 0) assert.deepEqual(await site.problems("storage"), []);
  }
  await assertKeptMost(site);
});

Deno.test("a year of daily backups on the database's own small disk misses no backup, and refuses no publish", async () => {
  for (const retention of [SEVEN_DAYS, "default_retention_bytes: 256MiB"]) {
    await using site = backedUpSite({ retention });
    using disk = smallDisk(site, 32 * MIB);
    await site.start();
    // Seven days need only be tried around the busiest week.
    const [first, last] = retention === SEVEN_DAYS ? [195, 212] : [0, 364];
    for (let day = first; day <= last; day++) {
      await liveADay(site, day);
      await nextBackup(site);
      if (day % 91 === 90) await site.restart();
    }
    assert.ok(disk.leastFree > 0);
    if (retention !== SEVEN_DAYS) await assertKeptMost(site);
  }
});

Deno.test("tight backups spare a value that is too small to help, and the alert names backup_keep", async () => {
  await using site = backedUpSite();
  using _disk = smallDisk(site, 32 * MIB);
  await site.start();
  await site.publish(["state/door", "locked"]);
  await site.burst("log", 10);
  await nextBackup(site, 8 * DAY);
  await site.burst("log", 100, 30 * KIB);
  await site.provider.roomKeeper.limitForBackups(site.used / 2);
  assert.deepEqual([site.count("log"), site.count("state")], [100, 1]);
  assert.match(`${await site.told()}`, /short of room for backup_keep .* lower backup_keep/);
});

Deno.test("when others fill the disk, old data yields, and the backups leave the file's free pages out", async () => {
  await using site = backedUpSite({}, "full");
  using disk = smallDisk(site, 128 * MIB);
  await site.start();
  await site.burst("log", 400, 30 * KIB);
  await nextBackup(site, 8 * DAY);
  await site.burst("row", 10);
  assert.deepEqual([site.count("log"), await site.told()], [400, []]);

  // The file has 12 MiB, and about as much stays free.
  disk.foreign = process.getBuiltinModule("node:fs").statfsSync(".").bavail - 12 * MIB;
  await nextBackup(site, DAY + MINUTE);
  assert.match(`${await site.told()}`, /short of room.* records of channel log/);
  for (let day = 0; day < 3; day++) await nextBackup(site, DAY + MINUTE);

  const { file } = site.log.lines.findLast(({ msg }) => msg === "made a backup").fields;
  assert.ok(512 * Deno.statSync(file).blocks < Deno.statSync(file).size / 2);
  await site.stop();
  Deno.copyFileSync(file, site.place.database);
  await site.start();
  assert.equal((await site.rows()).length, 10);
});
