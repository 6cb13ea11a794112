import assert from "node:assert/strict";
import { LOCK_FILE } from "../../src/storage/snapshot/files/file_names.ts";
import {
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { locksOf } from "../support/file_locks.ts";
import { check } from "../support/forecast.ts";
import { command } from "./checked.ts";

Deno.test("a plain check tries a silent server once, and says nothing of it", async () => {
  const place = temporaryPlace();
  const server = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const connections = Array.fromAsync(server);
  try {
    // With users and an old file, three parts of the check want to read the provider.
    Deno.mkdirSync(`${place.directory}/saguin-data`);
    Deno.writeTextFileSync(`${place.directory}/saguin-data/saguin.db`, "data");
    const url = `postgresql://a@127.0.0.1:${server.addr.port}/b?connect_timeout=0`;
    const file = `${place.directory}/saguin.yaml`;
    Deno.writeTextFileSync(file, configurationText(place, { url, broker: "auth: {users: {}}" }));
    const { code, stderr } = await command(["--check-config", file]);
    assert.deepEqual([code, stderr], [0, ""]);
  } finally {
    server.close();
    for (const connection of await connections) connection.close();
    Deno.removeSync(place.directory, { recursive: true });
  }
  // One connection shows that the server can be reached, and the other tries to log in.
  assert.ok((await connections).length <= 2);
});

Deno.test("a reload keeps the lock of snapshots that the file names by another path", async () => {
  const file = (folder: string) => (place: Place) =>
    configurationText(place, { provider: "memory", snapshotDir: `${place.directory}/${folder}` });
  await using broker = await BrokerProcess.start(file("snapshots"));
  Deno.symlinkSync("snapshots", `${broker.directory}/link`);
  broker.configure(file("link"));
  broker.signal("SIGHUP");
  await broker.line(/waits for a restart/);
  // Reloads take turns, so the first has ended when the second one speaks.
  broker.configure(() => "");
  broker.signal("SIGHUP");
  await broker.line(/nothing was reloaded/);
  const { ino } = Deno.statSync(`${broker.directory}/snapshots/${LOCK_FILE}`);
  assert.match(locksOf(broker.pid), new RegExp(`WRITE .*:${ino} `));
});

Deno.test("the check of a large closed database leaves nothing beside it", async () => {
  await using broker = await BrokerProcess.start((place) => configurationText(place, {}));
  await broker.stop();
  {
    using database = openDatabase(broker.database);
    database.exec("CREATE TABLE ballast AS SELECT zeroblob(33 * 1024 * 1024) AS bytes");
  }
  const names = () => [...Deno.readDirSync(broker.directory)].map(({ name }) => name).sort();
  const before = names();
  const { code, stdout, stderr } = await check(broker, "--strict");
  assert.deepEqual([code, stderr, names()], [0, "", before]);
  assert.doesNotMatch(stdout, /not read/);
});
