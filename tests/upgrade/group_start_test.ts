/** Where a new group begins in a channel that the first release stored. Its channel `log` has 2,101 records. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import {
  BrokerProcess,
  configurationText,
  type Place,
  runToEnd,
  temporaryPlace,
} from "../support/broker_process.ts";
import { left, nothingMore, published, subscribed, taken } from "../support/clients.ts";
import { gets, member, sought, written } from "../support/groups.ts";
import { House } from "../support/house.ts";
import { WireClient } from "../support/wire.ts";
import { consumers } from "../../src/operations/v1/channels/consumers.ts";

const STORED = fileURLToPath(new URL("../../fixtures/stored/schema-20/", import.meta.url));
const CHANNELS = "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}";
const END = 2_102;

function unpack(kind: string, directory: string): void {
  Deno.mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const { name } of Deno.readDirSync(STORED + kind)) {
    const bytes = gunzipSync(Deno.readFileSync(`${STORED}${kind}/${name}`));
    Deno.writeFileSync(`${directory}/${name.replace(/\.gz$/, "")}`, bytes, { mode: 0o600 });
  }
}

for (const [provider, kind] of [["sqlite", "stopped"], ["memory", "snapshots"]] as const) {
  Deno.test(`a new group begins at the upgrade, and a seek reaches older records (${provider})`, async () => {
    await using house = await House.open({ provider, snapshots: true, channels: CHANNELS });
    await house.stop();
    const directory = house.database.replace(/\/[^/]+$/, "");
    Deno.removeSync(directory, { recursive: true });
    unpack(kind, provider === "memory" ? `${directory}/snapshots` : directory);
    await house.restart();
    await written(house, "log/7/read", "after");
    await house.restart();
    using client = await member(house, "a", "$share/g/log/7/read");
    await gets(client, "after");
    assert.equal(await sought(client, "0"), "1");
    await gets(client, "before", "after");
    using reader = await member(house, "b", "log/7/read");
    await gets(reader, "before", "after");
  });
}

Deno.test("the start of new groups is shown as no reader", async () => {
  await using house = await House.open({ channels: "log: {type: append}" });
  await written(house, "log/x", "1");
  await house.broker.routes.channel("log")!.provider.append("log")
    .savePosition({ reader: "group:$start", offset: 1, expiry: 0, lastSeen: 0n }, "answering");
  await house.restart();
  const client = await member(house, "a", "$share/g/log/none");
  // The group steps over the record only once it has read it.
  await nothingMore(client);
  await left(client);
  await house.restart();
  const { body } = await consumers(house.broker.channels);
  const [log] = JSON.parse(typeof body === "string" ? body : new TextDecoder().decode(body))
    .channels;
  assert.deepEqual([log.consumers, log.returned], [1, 1]);
  assert.equal(house.providers.get("store")!.append("log").lowestPosition(), 2);
  assert.equal(house.broker.shares.size, 1);
});

const MOVES = [
  ["snapshots", "--snapshots-to-sqlite", "sqlite"],
  ["stopped", "--sqlite-to-snapshots", "memory"],
] as const;

for (const [kind, flag, provider] of MOVES) {
  Deno.test(`${flag} counts as the upgrade of what it reads`, async () => {
    const place = temporaryPlace();
    const [old, snapshotDir] = [`${place.directory}/old`, `${place.directory}/moved`];
    unpack(kind, old);
    const [from, to] = provider === "memory"
      ? [`${old}/broker.db`, snapshotDir]
      : [old, place.database];
    for (const args of [[flag, from, to], ["--check-storage", to]]) {
      const { code, stdout, stderr } = await runToEnd(args);
      assert.equal(code, 0, stdout + stderr);
    }
    const configuration = (place: Place) =>
      configurationText(place, { provider, snapshotDir, channels: CHANNELS });
    await using broker = await BrokerProcess.start(configuration, place);
    using client = await WireClient.connected(broker.port);
    await published(client, "log/x", "after");
    await subscribed(client, "$share/g/log/#");
    const { properties } = await taken(client, "log/x", "after");
    assert.equal(new Map(properties.userProperties).get("saguin-offset"), `${END}`);
  });
}
