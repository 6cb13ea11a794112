/** Readers of a log in which placeholders stand for records that were lost to damage. */
import assert from "node:assert/strict";
import { lost } from "../../src/storage/logs/erased.ts";
import { ScriptedPeer } from "../bridge/peers.ts";
import { Receiver } from "../bridge/receiver.ts";
import { BridgeSite, Ear, numbered, publish, rule, to } from "../bridge/sites.ts";
import { subscribed } from "../support/clients.ts";
import { openDatabase } from "../support/database.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

/** Stops the site, and puts placeholders at these offsets of the logs whose name is like `name`. */
async function lose(
  { broker }: BridgeSite,
  name: string,
  first: number,
  last = first,
): Promise<void> {
  if (broker.running) await broker.stop();
  using database = openDatabase(broker.database);
  const { topic, bridge } = lost(0n);
  database.exec(`
    WITH RECURSIVE gap(n) AS (SELECT ${first} UNION ALL SELECT n + 1 FROM gap WHERE n < ${last})
    REPLACE INTO records
      (channel, offset, topic, bridge, timestamp, message_id, payload, retain, qos, group_copy)
    SELECT name, n, '${topic}', '${bridge}', ${Date.now()}000000, '', x'', 0, 1, 0
    FROM gap, channels WHERE name LIKE '${name}' AND kind = 'append' AND next > 1;
    UPDATE channels SET next = max(next, ${last + 1}) WHERE name = '${name}'`);
}

/** One line for each reader. */
async function losses(site: BridgeSite): Promise<string[]> {
  const { readers } = JSON.parse(await site.get("/v1/operations/position-lost"));
  return readers.map((row: Record<string, unknown>) =>
    `${row.kind}: ${row.records_missed} in ${row.count} by ${row.cause}`
  ).sort();
}

Deno.test("every reader goes past 100,000 lost records, and counts them once", async () => {
  const http = freePort();
  using receiver = new Receiver();
  await using centre = await BridgeSite.start();
  await using site = await BridgeSite.start({ actions: true });
  await publish(site, "log/a=1", "log/a=2", "log/erased=3", "log/a=4");
  await site.erase("log/erased");
  await lose(site, "log", 2);
  await lose(site, "log", 5, 100_004);
  await site.crash({
    broker: `http: {listen: {tcp: {address: "127.0.0.1:${http}"}}}`,
    bridges: { up: to(centre, [rule("out", "log/#")]), hook: receiver.webhook(["log/a"]) },
  });
  await publish(site, "log/a=5");
  const sound = ["log/a=1", "log/a=4", "log/a=5"];
  const places = [[site, "#"], [site, "log/a"], [site, "$share/g/log/+"], [centre, "#"]] as const;
  await Promise.all(places.map(async ([place, filter]) => {
    using ear = await Ear.at(place, filter, 1);
    assert.deepEqual(await ear.upTo(sound), sound);
  }));
  await receiver.upTo("log/a=5");
  const counted = ["bridge", "bridge", "consumer", "consumer", "group"]
    .map((kind) => `${kind}: 100001 in 2 by damage`);
  assert.deepEqual(await losses(site), counted);

  const offsets: number[] = [];
  for (let from = "0", more = true; more;) {
    const url = `http://127.0.0.1:${http}/v1/channels/log/records?from=${from}`;
    const page = await (await fetch(url)).json();
    for (const { offset } of page.records) offsets.push(offset);
    [from, more] = [page.next, page.more];
  }
  assert.deepEqual(offsets, [1, 4, 100_005]);
  assert.equal((await losses(site)).filter((line) => line.includes(" 100001 ")).length, 6);
  assert.match(await site.get("/metrics"), /bridge="up",\w+="damage"} 100001\n/);
  assert.match(await site.get("/v1/operations/overview/status"), /lost records of log to damage/);
});

for (const [kind, filter] of [["consumer", "log/#"], ["group", "$share/g/log/#"]]) {
  Deno.test(`a ${kind} counts a lost record that was in flight`, async () => {
    for (const qos of [1, 2]) {
      await using site = await BridgeSite.start();
      const session = { clientId: "c", cleanStart: false, properties: { sessionExpiry: 600 } };
      using before = await WireClient.connected(site.port, session);
      await subscribed(before, filter, qos);
      for (const topic of ["log/1", "log/2", "log/3"]) {
        await publish(site, { topic, qos });
        await before.expectPublish();
      }
      await lose(site, "log", 2);
      await site.broker.startAgain();
      using after = await WireClient.connected(site.port, session);
      const resent: string[] = [];
      while (resent.length < 2) {
        const packet = await after.next();
        if (packet.type === "publish") resent.push(packet.topic);
      }
      assert.deepEqual(resent.sort(), ["log/1", "log/3"]);
      await until("the count", async () => (await losses(site)).length > 0);
      assert.deepEqual(await losses(site), [`${kind}: 1 in 1 by damage`]);
    }
  });
}

Deno.test("a bridge counts lost records of its buffer and of a parked topic", async () => {
  using peer = new ScriptedPeer();
  peer.onPublish = () => 0x87;
  const bridges = (place: { port: number }) => ({
    up: to(place, [rule("out", "log/#"), rule("out", "up/#", { keep: "1MiB" })]),
  });
  await using site = await BridgeSite.start({ bridges: bridges(peer) });
  await publish(site, ...numbered(3, (n) => `log/a/b/c=${n}`));
  await site.said(
    /the peer of a bridge keeps refusing a record; only its topic waits, and the bridge tries again/,
  );
  await using centre = await BridgeSite.start();
  await centre.broker.stop();
  await site.broker.stop();
  await site.crash({ bridges: bridges(centre) });
  await publish(site, ...numbered(3, (n) => `up/a=${n}`));
  await lose(site, "%", 2);
  await centre.broker.startAgain();
  using ear = await Ear.at(centre);
  await site.broker.startAgain();
  const sound = ["log/a/b/c=0", "log/a/b/c=2", "up/a=0", "up/a=2"];
  assert.deepEqual((await ear.upTo(sound)).sort(), sound);
  await site.bridge(({ unsent }) => unsent.damage === 2);
});
