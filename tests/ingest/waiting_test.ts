import assert from "node:assert/strict";
import { openDatabase } from "../support/database.ts";
import { until } from "../support/wait.ts";
import { ON_A_FILE } from "./growing.ts";
import { IngestPlant } from "./plant.ts";
import { assertWaits, listening, sendReading, waitingRoutes } from "./waiting.ts";

Deno.test("N35 QoS 0 rows wait until something needs them", (t) => assertWaits(ON_A_FILE, t));

Deno.test("N35 a scheduled backup has the rows that were waiting", async () => {
  const folder = Deno.makeTempDirSync();
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  await using plant = await IngestPlant.start({
    ingest: waitingRoutes("1m"),
    providerKeys: `backup_dir: ${folder}\nbackup_interval: 1s\nbackup_keep: 100`,
  });
  const made = () => plant.broker.lines.filter((line) => line.includes("made a backup"));
  await until("a backup", () => made().length > 0);
  using client = await listening(plant);
  await sendReading(client, 1);
  // The next backup may have begun before the reading.
  const wanted = made().length + 1;
  await until("two more backups", () => made().length > wanted);
  using backup = openDatabase(/file=(\S+)/.exec(made()[wanted])![1]);
  assert.equal(backup.prepare("SELECT count(*) AS n FROM readings").get()!.n, 1);
});

Deno.test("N35 waiting rows that the table refuses are reported, and the others are stored", async () => {
  await using plant = await IngestPlant.start({ ingest: waitingRoutes("1m") });
  plant.sql(
    "CREATE TRIGGER picky BEFORE INSERT ON readings WHEN new._topic = 'plant/bad' " +
      "BEGIN SELECT RAISE(ABORT, 'not this one'); END",
  );
  using client = await listening(plant);
  for (const [n, topic] of ["plant/a", "plant/bad", "plant/a"].entries()) {
    await sendReading(client, n, topic);
  }
  await plant.ask("last");
  assert.deepEqual(plant.sql("SELECT n FROM readings ORDER BY _id"), [{ n: 0 }, { n: 2 }]);
  assert.match((await plant.request("refused/list")).body, /plant\/bad/);
});

Deno.test("a new rollup counts its first stored row without the route's wait", async () => {
  await using plant = await IngestPlant.start({ ingest: waitingRoutes("1m") });
  // A query waits for the update that follows the start.
  await plant.ask("series?every=1h&values=n");
  await plant.publish([["plant/a", { n: 1 }]]);
  using database = openDatabase(plant.broker.database);
  await until("the figures", () => database.prepare("SELECT 1 FROM hourly").get());
});
