/** `clean_session`, a rule's `max_qos` and `verify_host_name`. */
import assert from "node:assert/strict";
import { temporaryPlace } from "../support/broker_process.ts";
import { serverCases } from "../support/certificate_cases.ts";
import { write } from "../support/tls_listeners.ts";
import { recordingServer } from "../support/tls_server.ts";
import { until } from "../support/wait.ts";
import { ScriptedPeer } from "./peers.ts";
import { BridgeSite, lineOf, publish, rule, to } from "./sites.ts";

Deno.test("a clean session is asked for, and what went into a dead link is not resent", async () => {
  using peer = new ScriptedPeer();
  peer.connack = { sessionPresent: false };
  peer.onPublish = () => undefined;
  const topics = [rule("in", "in/#"), rule("out", "out/#", { keep: "none" })];
  await using site = await BridgeSite.start({
    bridges: { up: to(peer, topics, { clean_session: true }) },
  });
  await site.bridge();
  await publish(site, "out/gate=old");
  await peer.upTo(["out/gate=old"]);
  peer.onPublish = () => 0;
  peer.cut();
  await peer.got("subscribe", 2);
  await publish(site, "out/gate=new");
  assert.deepEqual(await peer.upTo(["out/gate=new"]), ["out/gate=old", "out/gate=new"]);
  for (const { clean, properties } of peer.all("connect")) {
    assert.deepEqual([clean, properties?.sessionExpiryInterval], [true, 0]);
  }
  assert.ok(!site.broker.lines.some((line) => line.includes("lost its session")));
});

Deno.test("a rule's max_qos limits both directions, and a 3.1.1 session follows its removal", async () => {
  using peer = new ScriptedPeer();
  const plan = (limit: object) => {
    const topics = [
      rule("in", "in/alarm", { max_qos: 1 }),
      rule("in", "in/#", limit),
      rule("out", "log/#", limit),
      rule("out", "out/#", { max_qos: 1 }),
    ];
    return { bridges: { up: to(peer, topics, { protocol_version: "3.1.1" }) } };
  };
  await using site = await BridgeSite.start(plan({ max_qos: 0 }));
  const asked = async (count: number) =>
    (await peer.got("subscribe", count)).map(({ subscriptions: [{ topic, qos }] }) =>
      `${topic} ${qos}`
    );
  assert.deepEqual(await asked(2), ["in/alarm 1", "in/# 0"]);
  await publish(site, "log/a=1", { topic: "out/a", payload: "2", qos: 2 });
  await peer.upTo(["log/a=1", "out/a=2"]);
  const sent = peer.all("publish").map((packet) => `${lineOf(packet)} ${packet.qos}`);
  assert.deepEqual(sent.sort(), ["log/a=1 0", "out/a=2 1"]);
  await site.reload(plan({}));
  assert.equal((await asked(3))[2], "in/# 2");
});

Deno.test("verify_host_name: false accepts another name, and no other fault", async () => {
  await using stack = new AsyncDisposableStack();
  const place = temporaryPlace();
  const isOfName = ({ refused }: { refused?: RegExp }) => refused?.source === "does not match";
  const all = serverCases();
  const cases = [
    ...all.filter(isOfName),
    ...all.filter((it) => it.refused && !isOfName(it)).slice(0, 6),
  ];
  const servers = [];
  const bridges = {};
  for (const [i, { presented, trusted, host = "localhost" }] of cases.entries()) {
    servers.push(stack.use(await recordingServer(presented)));
    bridges[`b${i}`] = {
      peer: `tls://${host}:${servers[i].port}`,
      client_id: "secret",
      ca_file: write(place, `${i}.pem`, trusted),
      verify_host_name: false,
      topics: [rule("out", `log/b${i}/#`)],
    };
  }
  const { broker } = stack.use(await BridgeSite.start({ bridges }, place));
  for (const [i, each] of cases.entries()) {
    const { heard } = servers[i];
    const line = await broker.line(new RegExp(`cannot connect.* bridge=b${i} `));
    if (isOfName(each)) await until(line, () => /secret/.test(heard[0]));
    else assert.deepEqual([heard, /the peer's certificate/.test(line)], [[], true], each.name);
  }
});
