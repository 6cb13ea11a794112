/** A broker with `on_damage: salvage` meets damage. The tests restart it as a service would. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText, runToEnd } from "../support/broker_process.ts";
import { left, subscribed } from "../support/clients.ts";
import { openDatabase, zeroPage } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { until, within } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { COUNT, fill, foldersIn, salvaging, topicsIn } from "./on_damage.ts";

const BACKUPS = (directory: string) => `backup_dir: ${directory}\nbackup_interval: 1s`;

async function restartOnFailure(broker: BrokerProcess): Promise<void> {
  assert.equal((await within("the stop for a salvage", broker.ended)).code, 1);
  await broker.startAgain();
}

async function problemsAt(port: number): Promise<string> {
  const answer = await fetch(`http://127.0.0.1:${port}/v1/operations/overview/status`);
  return JSON.stringify((await answer.json()).problems);
}

Deno.test("the centre gets the alert, and all of a damaged backlog but the named records", async () => {
  const channels = "events: {type: append}\nalarms: {type: append}";
  await using centre = await BrokerProcess.start((place) => configurationText(place, { channels }));
  await centre.stop();
  await using gateway = await BrokerProcess.start((place) =>
    salvaging()(place) + `bridges:
  centre:
    peer: tcp://127.0.0.1:${centre.port}
    client_id: north
    retry_max: 1s
    topics:
      - {direction: out, filter: "events/#", topic: "events/$#"}
      - {direction: out, filter: "$SYS/alerts/#", topic: "alarms/$#"}
`
  );
  await fill(gateway, "events");
  await gateway.stop();
  zeroPage(gateway.database, "records");
  await centre.startAgain();
  gateway.launch();
  await restartOnFailure(gateway);
  await fill(gateway, "events", COUNT + 1);

  const reader = await WireClient.connected(centre.port);
  await subscribed(reader, "alarms/broker/salvage/store");
  const alert = JSON.parse(new TextDecoder().decode((await reader.expectPublish()).payload));
  reader.close();
  assert.equal(alert.state, "firing");
  const [, first, last] = /channel events: .*offsets (\d+)-(\d+)/.exec(alert.text)!.map(Number);
  assert.ok(last - first < 10, alert.text);
  const ledger = Array.from({ length: 2 * COUNT }, (_, i) => i + 1);
  const owed = ledger.filter((n) => n < first || n > last).map((n) => `events/${n}`);
  const arrived = () => topicsIn(centre.database, "records", "events");
  await until("the last record", () => arrived().includes(owed.at(-1)!));
  assert.deepEqual(arrived(), owed);
});

Deno.test("a start salvages behind a link, keeps each damaged file, and tells of each", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  await fill(broker, "jobs");
  await broker.stop();
  const real = `${broker.directory}/real.db`;
  Deno.renameSync(broker.database, real);
  Deno.symlinkSync(real, broker.database);
  Deno.chmodSync(real, 0o640);
  const damages = [
    () => zeroPage(real, "queue_items"),
    () => Deno.truncateSync(real, Deno.statSync(real).size - 4_096),
  ];
  const kept = new Map<string, Uint8Array>();
  for (const damage of damages) {
    damage();
    const folder = `real.db.damaged-${kept.size + 1}`;
    kept.set(folder, Deno.readFileSync(real));
    const checked = await runToEnd(["--check-config", broker.configurationPath, "--strict"]);
    assert.match(checked.stderr, /a start will try to salvage it/);
    assert.equal(checked.code, 0);
    await broker.startAgain();
    const reader = await WireClient.connected(broker.port);
    await subscribed(reader, "$SYS/alerts/broker/salvage/store", 0);
    while (!new TextDecoder().decode((await reader.expectPublish()).payload).includes(folder));
    reader.close();
    await broker.stop();
  }
  for (const [folder, bytes] of kept) {
    assert.deepEqual(Deno.readFileSync(`${broker.directory}/${folder}/real.db`), bytes);
  }
  assert.equal(Deno.readLinkSync(broker.database), real);
  assert.equal(Deno.statSync(real).mode! & 0o777, 0o640);
  assert.ok(topicsIn(real, "queue_items", "jobs").length > COUNT / 2);
});

Deno.test("damaged sessions cost one start, and a file of zeros is never replaced", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  const options = { clientId: "a", properties: { sessionExpiry: 3_600 } };
  await left(await WireClient.connected(broker.port, options));
  await broker.stop();
  zeroPage(broker.database, "sessions");
  broker.launch();
  await restartOnFailure(broker);
  await broker.stop();

  const zeros = new Uint8Array(8_192);
  Deno.writeFileSync(broker.database, zeros);
  assert.equal((await runToEnd(["--check-config", broker.configurationPath, "--strict"])).code, 1);
  await assert.rejects(
    broker.startAgain(),
    /is not salvaged.*nothing can be read.*restore a backup/,
  );
  assert.deepEqual(Deno.readFileSync(broker.database), zeros);
  assert.deepEqual(foldersIn(broker.directory), ["broker.db.damaged-1"]);
});

Deno.test("damage that only a backup finds names the command, and is salvaged with the key", async () => {
  const port = freePort();
  await using broker = await BrokerProcess.start(salvaging());
  await fill(broker, "events");
  await broker.stop();
  zeroPage(broker.database, "records");
  const to = `${broker.directory}/to`;
  for (
    const [flag, ...more] of [["--check-storage"], ["--backup", to], ["--sqlite-to-snapshots", to]]
  ) {
    assert.match(
      (await runToEnd([flag, broker.database, ...more])).stderr,
      /saguin --salvage/,
      flag,
    );
  }
  const providerKeys = BACKUPS(broker.directory);
  broker.configure(
    salvaging({
      providerKeys,
      broker: `operations: {listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    }),
  );
  await broker.startAgain();
  await broker.line(/a database is damaged.*saguin --salvage/);
  await until("the problem", async () => /saguin --salvage/.test(await problemsAt(port)));
  assert.equal((await broker.stop()).code, 0);

  broker.configure(salvaging({ providerKeys: `${providerKeys}\non_damage: salvage` }));
  broker.launch();
  await restartOnFailure(broker);
  await broker.line(/made a backup/);
});

Deno.test("with lost users a running broker goes on, and no start replaces the file", async () => {
  const users = "auth: {users: {}}";
  await using broker = await BrokerProcess.start((place) =>
    salvaging({ broker: users, providerKeys: `on_damage: salvage\n${BACKUPS(place.directory)}` })(
      place,
    )
  );
  {
    using database = openDatabase(broker.database);
    database.exec("UPDATE channels SET next = 2 WHERE name = '$saguin/users'");
    database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    const roots = database.prepare(
      "SELECT rootpage, page_size FROM sqlite_schema, pragma_page_size WHERE tbl_name = 'latest_values'",
    ).all() as { rootpage: number; page_size: number }[];
    using file = Deno.openSync(broker.database, { write: true });
    for (const { rootpage, page_size } of roots) {
      file.seekSync((rootpage - 1) * page_size, Deno.SeekMode.Start);
      file.writeSync(new Uint8Array(page_size));
    }
  }
  await broker.line(/is not salvaged.*users or permissions cannot be read/);
  assert.ok(await broker.ready(broker.port));
  await broker.kill();
  await assert.rejects(broker.startAgain(), /is not salvaged.*a deleted user could return/);
  assert.deepEqual(foldersIn(broker.directory), []);
});

Deno.test("a failed start does not hide a damaged -wal from the salvage", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  await fill(broker, "jobs");
  await broker.stop();
  broker.configure(salvaging({ broker: "auth: {users: {}}" }));
  await broker.startAgain();
  await broker.kill();
  const log = Deno.readFileSync(`${broker.database}-wal`).fill(7, 100, 200);
  Deno.removeSync(`${broker.database}-wal`);
  zeroPage(broker.database, "queue_items");
  Deno.writeFileSync(`${broker.database}-wal`, log);
  for (const _ of ["with the log", "after SQLite has removed it"]) {
    broker.lines.length = 0;
    await assert.rejects(broker.startAgain(), /is not salvaged.*a deleted user could return/);
  }

  broker.configure(salvaging());
  await broker.startAgain();
  await broker.line(/was salvaged.*its last commits are lost/);
  assert.deepEqual(Deno.readFileSync(`${broker.database}.damaged-1/broker.db.damaged-wal`), log);
});

Deno.test("a damaged -wal beside a sound database is reported, and a mere kill is not", async () => {
  await using broker = await BrokerProcess.start(salvaging());
  const warning = /the last commits of a -wal file are lost/;
  async function restart(damage: boolean): Promise<void> {
    await broker.stop();
    await broker.startAgain();
    await fill(broker, "events");
    await broker.kill();
    const log = `${broker.database}-wal`;
    if (damage) Deno.writeFileSync(log, Deno.readFileSync(log).fill(7, 100, 200));
    broker.lines.length = 0;
    await broker.startAgain();
    assert.equal(broker.lines.some((line) => warning.test(line)), damage);
  }
  await restart(false);
  broker.configure((place) => salvaging()(place).replace("on_damage: salvage", "on_damage: keep"));
  await restart(true);
  broker.configure(salvaging());
  await restart(true);
  await restart(false);
  const reader = await WireClient.connected(broker.port);
  await subscribed(reader, "$SYS/alerts/broker/salvage/store", 0);
  const alert = JSON.parse(new TextDecoder().decode((await reader.expectPublish()).payload));
  reader.close();
  assert.equal(alert.state, "firing");
  assert.match(alert.text, /lost the last commits.*cannot tell which/);
});
