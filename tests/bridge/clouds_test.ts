/** What the clouds and the networks in front of them demand: their topics, ALPN, a proxy and a plain CONNECT. */
import assert from "node:assert/strict";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { temporaryPlace } from "../support/broker_process.ts";
import { Certified } from "../support/certificates.ts";
import { listening, relay, ScriptedPeer } from "./peers.ts";
import { BridgeSite, Ear, publish, rule, to } from "./sites.ts";

Deno.test("a bridge reaches a cloud", async (t) => {
  const place = temporaryPlace();
  const file = (name: string, text: string) => {
    Deno.writeTextFileSync(`${place.directory}/${name}`, text);
    return `${place.directory}/${name}`;
  };
  using cloud = new ScriptedPeer();
  using plain = new ScriptedPeer();
  using strict = new ScriptedPeer();
  Object.defineProperty(strict, "connack", {
    get: () => ({
      reasonCode: strict.all("connect").at(-1)!.properties?.userProperties ? 0x83 : 0,
    }),
  });
  const authority = Certified.authority("cloud");
  const { cert, key } = authority.issue({ commonName: "iot", dns: ["iot.invalid"] });
  const offered: unknown[] = [];
  using front = listening(createTlsServer({ cert, key, ALPNProtocols: ["x-mqtt"] }, (socket) => {
    offered.push(socket.alpnProtocol);
    relay(socket, cloud.port);
  }));
  // Only the proxy knows these names, so a bridge that went around it could not connect.
  const targets = new Map([["iot.invalid:443", front.port], ["plain.invalid:1883", plain.port]]);
  using proxy = listening(
    createServer((socket) =>
      socket.on("error", () => {}).once("data", (bytes) => {
        const head = String(bytes);
        if (!head.includes(`\r\nProxy-Authorization: Basic ${btoa("north:p:w")}\r\n`)) {
          return socket.end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
        }
        socket.write("HTTP/1.1 200 Connection established\r\n");
        socket.write("Via: test\r\n\r\n");
        relay(socket, targets.get(/^CONNECT (\S+) HTTP\/1.1\r\n/.exec(head)![1])!);
      })
    ),
  );
  const anonymous = { proxy: `http://127.0.0.1:${proxy.port}`, peer: "tcp://plain.invalid:1883" };
  const proxied = { ...anonymous, proxy_user: "north", proxy_password_file: file("pw", "p:w\n") };
  const topics = [
    rule("out", "shadow/+", { topic: "$aws/things/$1/shadow/update" }),
    rule("out", "twin/+", { topic: "$iothub/twin/GET/?$rid=$1" }),
    rule("out", "log/#", { topic: "devices/gw/messages/events/" }),
    rule("out", "/devices/#"),
    rule("both", "$dps/#"),
    rule("in", "$iothub/twin/res/#", { topic: "/res/$#" }),
  ];
  const secure = {
    peer: "tls://iot.invalid:443",
    ca_file: file("ca", authority.cert),
    alpn: "x-mqtt",
  };
  await using site = await BridgeSite.start({
    bridges: {
      up: to(front, topics, { ...proxied, ...secure }),
      plain: to(plain, [rule("out", "plain")], {
        ...proxied,
        connect_user_properties: false,
        send_retain: false,
      }),
      refused: to(plain, [rule("out", "plain")], { ...anonymous, client_id: "other" }),
      strict: to(strict, [rule("out", "plain")]),
    },
  }, place);
  for (const name of ["up", "plain", "strict"]) await site.bridge(undefined, name);

  await t.step("through a proxy and with ALPN, under the cloud's topics", async () => {
    assert.deepEqual(offered, ["x-mqtt"]);
    using ear = await Ear.at(site, "/res/#");
    using own = await Ear.at(site, "$dps/res");
    await publish(site, "shadow/pump=1", "twin/7=2", "log/a/b=3", "/devices/a/=4", "$dps/put=5");
    await cloud.upTo([
      "$aws/things/pump/shadow/update=1",
      "$iothub/twin/GET/?$rid=7=2",
      "devices/gw/messages/events/=3",
      "/devices/a/=4",
      "$dps/put=5",
    ]);
    cloud.deliver(1, "$iothub/twin/res/200/?$rid=7", "6");
    cloud.deliver(2, "$dps/res", "7");
    await ear.upTo(["/res/200/?$rid=7=6"]);
    await own.upTo(["$dps/res=7"]);
  });

  await t.step("without User Properties and without RETAIN, if the keys say so", async () => {
    await publish(site, { topic: "plain", payload: "8", retain: true });
    assert.equal((await plain.got("publish", 1))[0].retain, false);
    assert.deepEqual(plain.all("connect").map((each) => each.properties?.userProperties), [
      undefined,
    ]);
  });

  await t.step("without User Properties, after the peer has refused them", async () => {
    assert.equal((await strict.got("publish", 1))[0].retain, true);
    assert.deepEqual(strict.all("connect").map((each) => "userProperties" in each.properties!), [
      true,
      false,
    ]);
  });

  await t.step("a proxy's refusal is the bridge's reason", async () => {
    const { reason } = await site.bridge(({ state }) => state === "down", "refused");
    assert.match(reason!, /the proxy .* 407 .*check proxy_user/);
  });
});
