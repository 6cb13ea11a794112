/** Transports, credentials, and what is said when they fail. */
import assert from "node:assert/strict";
import { Retry } from "../../src/bridge/retry.ts";
import { temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { SECRET } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { crosses } from "./cargo.ts";
import { ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

Deno.test("every transport carries, and every failure has its one line", async (t) => {
  const place = temporaryPlace();
  const file = (name: string, text: string) => {
    Deno.writeTextFileSync(`${place.directory}/${name}`, text);
    return `${place.directory}/${name}`;
  };
  const authority = Certified.authority("plant");
  const pair = (name: string, dates = {}) => {
    const { cert, key } = authority.issue({ commonName: "north", dns: ["localhost"], ...dates });
    return { cert_file: file(`${name}.pem`, cert), key_file: file(`${name}.key`, key) };
  };
  const past = { notBefore: new Date("2020-01-01"), notAfter: new Date("2021-01-01") };
  const ca_file = file("ca.pem", authority.cert);
  const [tls, old, ws, wss] = [freePort(), freePort(), freePort(), freePort()];
  const listener = (port: number, tls?: object) => ({
    name: `at${port}`,
    address: `127.0.0.1:${port}`,
    tls,
  });
  const mutual = { ...pair("server"), client_ca_file: ca_file };
  const listen = JSON.stringify({
    tcp: [
      { ...listener(place.port), allow_anonymous: true },
      listener(tls, mutual),
      listener(old, pair("old", past)),
    ],
    ws: [{ ...listener(ws), allow_anonymous: true }, listener(wss, mutual)],
  });
  await using central = await BridgeSite.start({
    listen,
    users: ["north"],
  }, place);
  const secure = { peer: `tls://localhost:${tls}`, ca_file, ...pair("client") };
  const good = {
    login: { user: "north", password_file: file("right", `${SECRET}\n`) },
    tls: secure,
    ws: { peer: `ws://127.0.0.1:${ws}/behind/a/proxy?x=1` },
    wss: { ...secure, peer: `wss://localhost:${wss}` },
  };
  const bad: Record<string, [object, RegExp]> = {
    password: [
      { user: "north", password_file: file("wrong", "guess") },
      /bad user name or password/,
    ],
    expired: [{ ...secure, peer: `tls://localhost:${old}` }, /expired/i],
    own: [{ ...secure, ...pair("own", past) }, /cert_file expired/],
    foreign: [
      { ...secure, ca_file: file("other.pem", Certified.authority("x").cert) },
      /certificate/,
    ],
    system: [{ ...secure, ca_file: undefined }, /certificate/],
    name: [{ ...secure, peer: `tls://127.0.0.1:${tls}` }, /does not match/],
    // A label too long for DNS fails without a name server, whose answers would vary.
    host: [{ peer: `tcp://${"central".repeat(10)}.invalid:1883` }, /unknown host central/],
    path: [
      { peer: `ws://127.0.0.1:${central.operations}/nothing` },
      /no WebSocket at \/nothing.* 404/,
    ],
  };
  const all = [
    ...Object.entries(good),
    ...Object.entries(bad).map(([name, [keys]]) => [name, keys] as const),
  ];
  const bridges = Object.fromEntries(all.map(([name, keys]) => [
    name,
    to(central, [rule("both", `log/${name}/#`)], { client_id: name, retry_max: "2s", ...keys }),
  ]));
  await using gateway = await BridgeSite.start({ bridges });
  for (const name of Object.keys(good)) {
    await t.step(name, async () => {
      await gateway.bridge(undefined, name);
      await crosses(gateway, central, `log/${name}/up`);
      await crosses(central, gateway, `log/${name}/down`);
    });
  }
  for (const [name, [, says]] of Object.entries(bad)) {
    await t.step(name, async () => {
      assert.match((await gateway.bridge(({ retries }) => retries >= 3, name)).reason!, says);
      const line = new RegExp(`cannot connect.* bridge=${name} `);
      assert.equal(await gateway.said(line), 1);
      assert.match((await gateway.broker.line(line)).split(" reason=")[1] ?? "", says);
    });
  }
  await t.step("files are read again without a signal", async () => {
    file("wrong", SECRET);
    pair("own");
    for (const name of ["password", "own"]) await gateway.bridge(undefined, name);
    assert.ok(!gateway.broker.lines.join().includes(SECRET));
  });
});

Deno.test("a bridge to its own broker stays down, and keeps its records for the right peer", async () => {
  const place = temporaryPlace();
  const towards = (peer: { port: number }) => ({
    bridges: { up: to(peer, [rule("out", "log/#")]) },
  });
  await using gateway = await BridgeSite.start(towards(place), place);
  await publish(gateway, "log/a=1");
  assert.equal(await gateway.said(/the peer is this broker itself/), 1);
  await using central = await BridgeSite.start();
  using ear = await Ear.at(central, "log/#");
  await gateway.crash(towards(central));
  assert.deepEqual(await ear.upTo(["log/a=1"]), ["log/a=1"]);
});

Deno.test("a link that is silent, or swallows a message, is ended and made again", async () => {
  using peer = new ScriptedPeer();
  peer.answersPings = false;
  peer.connack = { properties: { serverKeepAlive: 1 } };
  await using site = await BridgeSite.start({ bridges: { up: to(peer, [rule("out", "#")]) } });
  await peer.got("pingreq", 1);
  await site.said(/bridge link down.*did not answer within keep_alive/);
  await site.said(/bridge link up again.*down_ms=/);
  peer.answersPings = true;
  peer.onPublish = ({ dup }) => dup ? 0 : undefined;
  await publish(site, "log/a=swallowed");
  await site.bridge(({ sent }) => sent === 1);
});

Deno.test("the wait doubles up to its bound, and no two are alike", () => {
  const waits: number[] = [];
  let due = () => {};
  const after = (ms: number, fire: () => void) => {
    waits.push(ms);
    due = fire;
    return { cancel() {} };
  };
  const retry = new Retry({ retryMinMs: 100, retryMaxMs: 1_000 }, { after, stop() {} }, () => {});
  for (const longest of [100, 200, 400, 800, 1_000, 1_000, 1_000]) {
    retry.failed();
    due();
    assert.ok(waits.at(-1)! >= longest / 2 && waits.at(-1)! <= longest, `${waits}`);
  }
  assert.equal(new Set(waits).size, 7);
});
