import assert from "node:assert/strict";
import { reloaded, route } from "../ingest/growing.ts";
import { IngestPlant } from "../ingest/plant.ts";
import {
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { openDatabase } from "../support/database.ts";
import { assertRefused, check, reasonOf } from "../support/forecast.ts";
import { freePort } from "../support/ports.ts";

/** A file that is created and removed again changes the folder's time too. */
function traces({ directory, database }: BrokerProcess): unknown[] {
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name).sort();
  return [names, ...[directory, database].map((path) => Deno.statSync(path).mtime)];
}

Deno.test("the check gives the start's reason beside the broker, after a kill and after a stop", async () => {
  const ingest = (every: string) =>
    route("t: REAL", `{table: hourly, every: ${every}, values: [t]}`);
  await using plant = await IngestPlant.start({ ingest: ingest("1h") });
  const { broker } = plant;
  const good = await check(broker, "--strict");
  assert.deepEqual([good.code, good.stderr], [0, ""]);
  assert.match(good.stdout, new RegExp(`^port: 127.0.0.1:${broker.port} for MQTT`, "m"));
  assert.equal((await check(broker)).stdout, good.stdout.replace(/^port: .*\n/gm, ""));

  plant.configure({ ingest: ingest("1d") });
  const beside = await check(broker);
  assert.equal(beside.code, 0);
  assert.match(reasonOf(beside)!, /keep this rollup/);
  assert.match(await reloaded(plant), /will not start with this file.*keep this rollup/);
  const assertSame = async () => {
    const before = traces(broker);
    const strict = await check(broker, "--strict");
    assert.deepEqual([strict.code, reasonOf(strict)], [1, reasonOf(beside)]);
    assert.deepEqual(traces(broker), before);
  };
  await broker.kill();
  await assertSame();
  await assertRefused(broker, beside);
  assert.ok(!String(traces(broker)).includes("-shm"));
  await assertSame();
});

Deno.test("the check foretells other refusals of a SQLite file", async (t) => {
  await using plant = await IngestPlant.start({ channels: "jobs: {type: queue}" });
  const { broker } = plant;
  await broker.stop();
  const foretold = (name: string, prepare: () => unknown) =>
    t.step(name, async () => {
      plant.configure({});
      prepare();
      const checked = await check(broker, "--strict");
      assert.equal(checked.code, 1, checked.stdout);
      await assertRefused(broker, checked);
    });
  {
    using _taken = Deno.listen({ hostname: "127.0.0.1", port: broker.port });
    await foretold("another program on the port", () => {});
  }
  await foretold("another type", () => plant.configure({ channels: "jobs: {type: latest}" }));
  await foretold("an unknown group", () => plant.configure({ providerKeys: "file_group: no-one" }));
  await foretold("a newer format", () => {
    using database = openDatabase(broker.database);
    database.exec("PRAGMA user_version=999");
  });
  await foretold("no database", () => Deno.writeTextFileSync(broker.database, "text".repeat(999)));
});

Deno.test("the check and a reload foretell the refusal of a snapshot", async () => {
  const file = (type: string) => (place: Place) =>
    configurationText(place, {
      provider: "memory",
      snapshotDir: `${place.directory}/snapshots`,
      channels: `jobs: {type: ${type}}`,
    });
  await using broker = await BrokerProcess.start(file("queue"));
  broker.configure(file("append"));
  assert.match((await check(broker, "--strict")).stdout, /^not read: provider store: /m);
  broker.signal("SIGHUP");
  await broker.line(/will not start with this file.*holds channel jobs as queue/);
  await broker.stop();
  await assertRefused(broker, await check(broker));
});

Deno.test("the check foretells a default virtual host whose name is taken", async () => {
  const port = freePort();
  const file = (keys: string) => (place: Place) =>
    configurationText(place, {
      broker: `amqp: {listen: {tcp: {address: 127.0.0.1:${port}}}, ${keys}}`,
    });
  const place = temporaryPlace();
  Deno.writeTextFileSync(`${place.directory}/hosts.json`, '{"vhosts": [{"name": "plant"}]}');
  await using broker = await BrokerProcess.start(
    file("definitions_file: hosts.json"),
    place,
  );
  await broker.stop();
  broker.configure(file("vhost: plant"));
  await assertRefused(broker, await check(broker));
});
