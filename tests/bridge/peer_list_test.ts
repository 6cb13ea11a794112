/** A bridge whose `peer` is a list. */
import assert from "node:assert/strict";
import { runToEnd, temporaryPlace } from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { BadLink, ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

const address = ({ port }: { port: number }) => `tcp://127.0.0.1:${port}`;

function plan(peers: { port: number }[], topics: object[], more = {}) {
  return { bridges: { up: to(peers[0], topics, { peer: peers.map(address), ...more }) } };
}

Deno.test("a round passes every kind of bad address without a pause, and keeps the backlog", async () => {
  const [closed, ws] = [{ port: freePort() }, freePort()];
  const place = temporaryPlace();
  const { port } = place;
  const listen = `tcp: {address: "127.0.0.1:${port}"}\nws: {address: "127.0.0.1:${ws}"}`;
  await using central = await BridgeSite.start({ listen }, place);
  using ear = await Ear.at({ port }, "log/#");
  using silent = new BadLink({ port });
  silent.stall("up");
  using refusing = new ScriptedPeer();
  refusing.connack = { reasonCode: 0x86, sessionPresent: false };
  using dropping = new ScriptedPeer();
  dropping.highestLevel = 4;
  dropping.onPublish = () => void dropping.cut();
  const rules = [rule("out", "log/#")];
  await using gateway = await BridgeSite.start({ bridges: { up: to(closed, rules) } });
  await publish(gateway, "log/a=1", "log/a=2");
  const slow = { retry_min: "1h", retry_max: "1h", connect_timeout: "3s" };
  await gateway.reload(plan([refusing, closed], rules, slow));
  const { reason } = await gateway.bridge(({ reason }) => reason?.includes(address(closed)));
  assert.ok(reason!.startsWith(`${address(refusing)}: the peer refused the connection`));
  assert.equal(refusing.all("connect").length, 1);

  const peer = [...[refusing, closed, silent, dropping].map(address), `ws://127.0.0.1:${ws}/mqtt`];
  await gateway.reload(plan([central], rules, { ...slow, peer }));
  assert.deepEqual(await ear.upTo(["log/a=2"]), ["log/a=1", "log/a=2"]);
  const report = await gateway.bridge();
  assert.deepEqual([report.peer, report.protocol], [peer[4], "5"]);
});

Deno.test("an old session at the next address gets the subscriptions and the unfinished QoS 2", async () => {
  using one = new ScriptedPeer();
  using two = new ScriptedPeer();
  const rules = [rule("out", "log/#"), rule("in", "orders/#")];
  await using gateway = await BridgeSite.start(
    plan([one, two], rules, { protocol_version: "3.1.1" }),
  );
  await gateway.bridge();
  await publish(gateway, "log/a=done");
  await gateway.bridge(({ sent }) => sent === 1);
  one.onPublish = ({ messageId }) => {
    one.send({ cmd: "pubrec", messageId });
    for (const socket of one.sockets) socket.end();
    return undefined;
  };
  await publish(gateway, { topic: "log/a", payload: "open", qos: 2 });
  assert.deepEqual(await two.upTo(["log/a=open"]), ["log/a=open"]);
  const kinds = new Set(two.packets.map(({ cmd }) => cmd));
  assert.deepEqual([...kinds], ["connect", "subscribe", "pubrel", "publish"]);
});

Deno.test("another broker's records at the same offsets are no repeats", async () => {
  await using one = await BridgeSite.start();
  await using two = await BridgeSite.start();
  const rules = [rule("in", "orders/#")];
  await using gateway = await BridgeSite.start(plan([two], rules));
  await gateway.bridge();
  using ear = await Ear.at(gateway, "orders/#");
  await gateway.reload(plan([one, two], rules));
  await gateway.bridge(({ peer, state }) => peer === address(one) && state === "connected");
  await publish(one, "orders/a=1");
  await publish(two, "orders/b=1");
  await publish(one, "orders/a=2");
  await ear.upTo(["orders/a=2"]);
  await one.broker.kill();
  assert.equal((await ear.upTo(["orders/b=1"])).length, 3);
});

Deno.test("a list is checked and printed, and its errors quote no secret", async () => {
  const directory = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const check = async (peers: string[], ...flags: string[]) => {
    const lines = peers.map((peer, at) =>
      `  b${at}: {peer: ${peer}, client_id: a, topics: [{direction: both, filter: a}]}\n`
    );
    Deno.writeTextFileSync(`${directory}/saguin.yaml`, `bridges:\n${lines.join("")}`);
    return await runToEnd(["--check-config", `${directory}/saguin.yaml`, ...flags]);
  };
  const good = '["tcp://localhost:1", "wss://[::1]:2/a"]';
  assert.ok((await check([good], "--output")).stdout.includes(`peer: ${good}`));
  const { stderr } = await check([
    "[]",
    '["https://localhost/hunter2", "tcp://ann:hunter2@localhost:1", [a], ""]',
    '["tcp://localhost:3", "tcp://localhost:3"]',
    good,
    '["tcp://localhost:4", "tcp://localhost:1"]',
  ]);
  assert.doesNotMatch(stderr, /hunter2/);
  assert.match(stderr, /b0.peer is an empty list/);
  assert.match(stderr, /b1.peer\[1\] .* is a webhook, which takes no list/);
  assert.equal(stderr.match(/b1.peer\[\d\]/g)!.length, 4);
  assert.match(stderr, /b2.peer\[2\] .* is written twice/);
  assert.match(stderr, /b4.client_id .* is that of bridge "b3"/);
});
