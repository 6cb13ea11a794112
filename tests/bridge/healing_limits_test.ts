/** Healing when the peer refuses a value, when a value is too large, and when storage fills up. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published } from "../support/clients.ts";
import { SmallDisk } from "../support/small_disk.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { healed, retained, storedAt } from "./disks.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, CHANNELS, lineOf, numbered, publish, rule, to } from "./sites.ts";

Deno.test("D18.11 D18.21 a refused value of healing delays no other topic and no newer value", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { sessionPresent: false };
  const rules = [rule("out", "kept/#"), rule("out", "state/#")];
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, rules, { receive_maximum: 4 }) },
  });
  await site.bridge();
  const values = ["kept/mixed=old", "kept/value=old", "state/value=old"];
  await publish(site, ...values.map(retained));
  await site.bridge(({ sent, healing }) => sent === 3 && !healing);

  const refused = new Set(values);
  const accepted: string[] = [];
  peer.onPublish = (packet) => {
    if (refused.has(lineOf(packet))) return 0x87;
    accepted.push(lineOf(packet));
    return 0;
  };
  peer.cut();
  await site.bridge(({ parked_topics }) => parked_topics === 3);
  const newer = ["kept/value=new", "state/value=new"];
  const others = numbered(10, (n) => `kept/other=${n}`);
  await publish(site, "kept/mixed=event", ...newer.map(retained), ...others);
  await site.bridge(() => [...newer, ...others].every((line) => accepted.includes(line)));

  refused.clear();
  await site.bridge(({ lag_records, parked_topics }) => lag_records === 0 && parked_topics === 0);
  assert.deepEqual(
    accepted.filter((line) => !others.includes(line) && !newer.includes(line)),
    ["kept/mixed=old", "kept/mixed=event"],
  );
});

Deno.test("D18.20 healing counts an oversized value, and does not download it", async () => {
  await using centre = await BridgeSite.start();
  using link = new BadLink(centre);
  const bridges = { up: to(link, [rule("in", "kept/#")]) };
  await using gateway = await BridgeSite.start({ bridges, limits: "max_message_size: 4KiB" });
  await healed(gateway);
  link.open = false;
  link.cut();
  await centre.said(/a client disconnected/);
  // A session does not queue QoS 0 messages, so only healing can bring these values.
  using client = await WireClient.connected(centre.port, { clientId: "office" });
  await client.publish({
    topic: "kept/large",
    payload: randomBytes(200_000),
    retain: true,
    qos: 0,
  });
  await client.publish({ ...retained("kept/small=1"), qos: 0 });
  await published(client, "log/end", "1");
  link.open = true;
  await gateway.bridge((report) => report.healed.in === 1 && !report.healing);
  assert.ok(link.bytes < 100_000, `${link.bytes} bytes crossed the link`);
  assert.equal((await gateway.bridge()).unstored.never_accepted, 1);
  await gateway.said(/a bridge has stopped and needs a person.*kept\/large/);
  assert.deepEqual(await storedAt(gateway, "kept"), ["kept/small=1"]);
});

Deno.test("D18.20 a deletion is recorded when storage is nearly full", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { sessionPresent: false };
  await using site = await BridgeSite.start({
    provider: "memory",
    providerKeys: "max_bytes: 4MiB",
    limits: "max_message_size: 128KiB",
    bridges: { up: to(peer, [rule("out", "kept/#")]) },
  });
  await site.bridge();
  await publish(site, ...numbered(37, () => `log/a=${"x".repeat(100_000)}`));
  await publish(site, retained("kept/badge=valid"), retained("kept/badge="));
  await peer.got("publish", 2);
  await healed(site);
  peer.cut();
  assert.deepEqual((await peer.got("publish", 3)).slice(2).map(lineOf), ["kept/badge="]);
});

Deno.test("a new value does not overtake an outage buffer that fills more than half of the storage", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  peer.connack = { properties: { receiveMaximum: 1 } };
  peer.onPublish = () => undefined;
  await using site = await BridgeSite.start({
    provider: "memory",
    providerKeys: "max_bytes: 4MiB",
    limits: "max_message_size: 128KiB",
    bridges: { up: to(peer, [rule("out", "kept/#")]) },
  });
  await site.bridge(({ state }) => state === "down");
  const backlog = numbered(40, (n) => `kept/badge=${n}`);
  await publish(site, ...backlog.map(retained));
  await publish(site, ...numbered(25, () => `kept/bulk=${"x".repeat(100_000)}`));
  peer.open = true;
  const [{ messageId }] = await peer.got("publish", 1);
  const newest = `kept/badge=${"y".repeat(120_000)}`;
  await publish(site, retained(newest));
  peer.onPublish = () => 0;
  peer.send({ cmd: "puback", messageId, reasonCode: 0 });
  const heard = await peer.upTo([...backlog, newest]);
  assert.ok(heard.indexOf(newest) > heard.indexOf(backlog.at(-1)!));
});

Deno.test("the outage buffer takes the first message after a full disk has room again", async () => {
  await using disk = await SmallDisk.mount("8m");
  using peer = new ScriptedPeer();
  peer.open = false;
  const bridges = JSON.stringify({ up: to(peer, [rule("out", "alarms/#")]) });
  await using broker = await BrokerProcess.start(
    (place) =>
      configurationText({ ...place, database: `${disk.path}/broker.db` }, { channels: CHANNELS }) +
      `bridges: ${bridges}`,
    undefined,
    () => disk.command(),
  );
  using client = await WireClient.connected(broker.port, { clientId: "plant" });
  const payload = "x".repeat(200_000);
  const stored = async () => {
    await client.publish({ topic: "log/a", payload, qos: 1, packetId: 1 });
    return (await client.expect("puback")).reasonCode === 0;
  };
  disk.fill();
  await until("a refusal", async () => !await stored());
  await client.publish({ topic: "alarms/refused", payload, qos: 1, packetId: 2 });
  assert.equal((await client.expect("puback")).reasonCode, 0x97);
  disk.empty();
  await until("room", stored);
  await published(client, "alarms/fire", "hall 2");
  peer.open = true;
  assert.deepEqual(await peer.upTo(["alarms/fire=hall 2"]), ["alarms/fire=hall 2"]);
});
