import assert from "node:assert/strict";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, lineOf, numbered, publish, rule, to } from "./sites.ts";
import { openDatabase } from "../support/database.ts";

const EVERYTHING = [rule("out", "#")];

Deno.test("serial for each topic, parallel across topics, within the peer's window", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { receiveMaximum: 3 } };
  peer.onPublish = () => undefined;
  await using site = await BridgeSite.start({ bridges: { up: to(peer, EVERYTHING) } });
  await publish(site, "log/a=1", "log/a=2", "log/b=1", "log/c=1", "log/d=1");
  const first = await peer.got("publish", 3);
  assert.equal((await site.bridge()).in_flight, 3);
  assert.deepEqual(first.map(lineOf), ["log/a=1", "log/b=1", "log/c=1"]);
  peer.onPublish = () => 0;
  peer.cut();
  const again = (await peer.got("publish", 8)).slice(3, 6);
  assert.deepEqual(
    again.map(({ dup, messageId, properties }) => [dup, messageId, properties]),
    first.map(({ messageId, properties }) => [true, messageId, properties]),
  );
});

Deno.test("towards a saguin one topic fills the window, and nothing passes a refused record", async () => {
  await using central = await BridgeSite.start({
    channels: "log: {type: append, max_bytes: 2MiB}",
  });
  using link = new BadLink(central);
  await using site = await BridgeSite.start({ bridges: { up: to(link, EVERYTHING) } });
  await site.bridge();
  const large = "x".repeat(1_000_000);
  await publish(central, `log/filler=${large}`, `log/filler=${large}`);
  for (const socket of link.sockets) socket.pause();
  // Only the fourth finds no room.
  const lines = numbered(12, (n) => `log/a=${n === 3 ? large.slice(-100_000) : n}`);
  await publish(site, ...lines);
  await site.bridge(({ in_flight }) => in_flight === lines.length);
  for (const socket of link.sockets) socket.resume();
  const { sent, rules: [held] } = await site.bridge(({ rules }) => rules[0].retries >= 2);
  assert.equal(sent, 3);
  assert.match(held.reason!, /quota exceeded/);
  await central.crash({});
  using ear = await Ear.at(central, "log/a");
  assert.deepEqual(await ear.upTo(lines), lines);
});

Deno.test("a crash repeats one window at most, a stop nothing; other positions stay", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, EVERYTHING, { receive_maximum: 20 }) },
  });
  const lines = numbered(500, (n) => `log/${n % 30}=${n}`);
  await publish(site, ...lines);
  let count = 0;
  peer.onPublish = () => ++count === 300 ? void site.broker.kill() : 0;
  peer.open = true;
  await peer.got("publish", 300);
  await site.broker.ended;
  {
    using db = openDatabase(site.broker.database);
    db.exec(`CREATE TEMP TABLE other AS SELECT * FROM positions WHERE channel = 'log';
      UPDATE other SET reader = 'bridge:gone'; INSERT INTO positions SELECT * FROM other`);
  }
  await site.broker.startAgain();
  const { length } = await peer.upTo(lines);
  assert.ok(length <= 500 + 20, `${length} were sent`);
  await site.bridge(({ lag_records }) => lag_records === 0);
  await site.broker.stop();
  await site.broker.startAgain();
  await publish(site, "log/0=end");
  assert.equal((await peer.upTo(["log/0=end"])).length, length + 1);
  assert.match(await site.get("/v1/operations/consumers"), /bridge:gone/);
});

for (const how of ["a reason code", "hanging up"]) {
  Deno.test(`D18.11 a topic refused by ${how} holds its rule only, and loses nothing`, async () => {
    using peer = new ScriptedPeer();
    peer.onPublish = ({ topic }) =>
      topic !== "log/no" ? 0 : how === "hanging up" ? void peer.cut() : 0x87;
    const rules = [rule("out", "log/no"), rule("out", "log/#")];
    await using site = await BridgeSite.start({ bridges: { up: to(peer, rules) } });
    const others = numbered(50, (n) => `log/yes=${n}`);
    await publish(site, "log/no=1", "log/no=2", ...others);
    assert.ok(!(await peer.upTo(others)).includes("log/no=2"));
    const { rules: [held] } = await site.bridge(({ rules }) => rules[0].retries >= 3);
    assert.match(held.reason!, how === "hanging up" ? /^log\/no: the link ends/ : /not authorized/);
    assert.equal(await site.said(/the subscription of a bridge rule.*topic=log\/no/), 1);
    assert.match(
      await site.broker.line(/the subscription of a bridge rule/),
      how === "hanging up" ? /the link ends/ : /not authorized/,
    );
    peer.onPublish = () => 0;
    await peer.upTo(["log/no=2"]);
    await site.bridge(({ reason, sent }) => reason === null && sent === 52);
  });
}

Deno.test("D18.11 the peer's terms are kept, and what can never cross is counted", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { properties: { retainAvailable: false, maximumQoS: 1, maximumPacketSize: 300 } };
  peer.onPublish = ({ topic }) => topic === "invalid" ? 0x90 : 0;
  const rules = [rule("out", "{log,jobs}/#", { topic: "$#" })];
  const channels = "log: {type: append}\njobs: {type: queue}";
  await using site = await BridgeSite.start({ channels, bridges: { up: to(peer, rules) } });
  await publish(
    site,
    "log=x",
    "log/$SYS=x",
    "log/invalid=x",
    `log/a=${"x".repeat(300)}`,
    "jobs/j=x",
  );
  const value = { topic: "log/a", payload: "v", retain: true, qos: 2 };
  await publish(site, value, value);
  const { unsent } = await site.bridge(({ sent, lag_records }) => sent === 2 && lag_records === 0);
  assert.deepEqual([unsent.unmappable, unsent.peer_refused], [2, 2]);
  const sent = peer.all("publish").map(({ topic, qos, retain }) => `${topic} ${qos} ${retain}`);
  assert.deepEqual(sent, ["invalid 1 false", "a 1 false", "a 1 false"]);
  assert.equal(await site.said(/does not support retained messages/), 1);
});

Deno.test("no QoS 2 identifier is used that the peer may hold from before a crash", async () => {
  using peer = new ScriptedPeer();
  await using site = await BridgeSite.start({ bridges: { up: to(peer, EVERYTHING) } });
  await publish(site, { topic: "log/a", payload: "x", qos: 2 });
  await site.bridge(({ sent }) => sent === 1);
  const [{ messageId }] = peer.all("publish");
  const exchange = peer.packets.filter((each) => each.messageId === messageId);
  assert.deepEqual(exchange.map(({ cmd }) => cmd), ["pubrel", "publish", "pubrel"]);
});

Deno.test("what keep and retention remove unsent is counted, and the newest crosses", async () => {
  using peer = new ScriptedPeer();
  peer.open = false;
  await using site = await BridgeSite.start({
    channels: "log: {type: append, retention_bytes: 4KiB}",
    bridges: { up: to(peer, EVERYTHING, { keep: "4KiB", receive_maximum: 20 }) },
  });
  await publish(site, ...numbered(1_000, (n) => `${n % 2 ? "log" : "kept"}/a=${n}`));
  await site.bridge(({ unsent }) => unsent.keep_full > 0 && unsent.retention > 0);
  peer.open = true;
  await peer.upTo(["kept/a=998", "log/a=999"]);
  await site.bridge(({ sent, unsent }) => sent + unsent.keep_full + unsent.retention === 1_000);
  assert.match(await site.get("/v1/operations/position-lost"), /"kind": ?"bridge"/);
});
