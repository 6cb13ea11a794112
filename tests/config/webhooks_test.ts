import assert from "node:assert/strict";
import { writeOut } from "../../src/config/output.ts";
import { accepted, broker, channels, findings, load } from "./support.ts";

const OUT = { direction: "out", filter: "a/#" };
const SIGNING = `whsec_${btoa("hush".repeat(8))}`;

function text(keys: object): string {
  const hook = { peer: "https://receiver.example", topics: [OUT], ...keys };
  return `${channels("log: {type: append}")}bridges: ${JSON.stringify({ hook })}\n`;
}

Deno.test("what a webhook cannot honour is one finding, which shows no secret", () => {
  const mqtt = { peer: "tcp://far.example:1", client_id: "c", topics: [{ ...OUT, topic: "b" }] };
  const cases: [object, string][] = [
    [{ topics: [{ ...OUT, direction: "in" }] }, "a webhook only sends"],
    [{ topics: [{ ...OUT, direction: "both" }] }, "a webhook only sends"],
    [{ topics: [{ ...OUT, relay: true }] }, "always relays"],
    [{ client_id: "c" }, "is for an MQTT peer"],
    [{ receive_maximum: 5 }, "write batch_records"],
    [{ format: "raw", batch_records: 5 }, "sends no batches"],
    [{ ...mqtt, format: "raw" }, "is for a webhook"],
    [{ ...mqtt, signing_secret: SIGNING }, "is for a webhook"],
    [{ ...mqtt, headers: { a: "hush" } }, "is for a webhook"],
    [{ peer: "http://receiver.example", ca_file: "/ca" }, "write https://"],
    [{ peer: "https://" }, "is no URL"],
    [{ peer: "https://receiver.example:70000/hush" }, "is no URL"],
    [{ peer: "https://u:hush/hush@receiver.example" }, "is no URL"],
    [{ peer: "https://receiver.example/hush#a" }, "holds a space"],
    [{ peer: "https://receiver.example/***" }, "hidden by --output"],
    [
      { peer: "htps://receiver.example/hush", client_id: "c", topics: mqtt.topics },
      "unknown scheme",
    ],
    [{ peer: "https://u:hush@receiver.example", user: "u" }, "a login in the URL"],
    [{ url: "https://receiver.example/hush" }, "write the URL as peer"],
    [{ method: "PUT" }, "always sends POST"],
    [{ timeout: "5s" }, "publish_timeout"],
    [{ topics: [{ ...OUT, filter: "$SYS/presence/clients/+" }] }, "write broker.presence"],
    [{ user: "a:b" }, "holds a colon"],
    [{ signing_secret: "hush" }, "write whsec_"],
    [{ signing_secret: "whsec_hush" }, "at least 16"],
    [{ signing_secret: SIGNING, signing_secret_file: "/s" }, "remove one"],
    [{ headers: { a: "hush\r\nb: c" } }, "line break"],
    [{ headers: { Host: "hush" } }, "sets itself"],
    [{ headers: { "Webhook-Id": "hush" } }, "sets itself"],
    [{ headers: { Authorization: "hush" }, user: "u" }, "Authorization"],
  ];
  for (const [keys, says] of cases) {
    const found = findings(load(text(keys)));
    assert.ok(found.length === 1 && found[0].includes(says), `${says}: ${found}`);
    assert.doesNotMatch(found[0], /hush|aHVzaG/);
  }
});

Deno.test("--output hides a webhook's secrets, and prints only keys that it takes", () => {
  const printed = (keys: object) => writeOut(load(text(keys)).settings);
  const peer = "https://hush:hush@receiver.example/hush?hush";
  const hidden = printed({ peer, signing_secret: SIGNING, headers: { a: "hush" } });
  assert.doesNotMatch(hidden, /hush|aHVzaG/);
  assert.deepEqual(accepted(load(printed({}))).bridges, accepted(load(text({}))).bridges);
});

Deno.test("a webhook may publish to its own broker, but not to a topic that it sends", () => {
  const found = (address: string, peer: string, filter = "a/#") => {
    const http = { listen: { tcp: { address, allow_anonymous: true } } };
    const hook = { peer, topics: [{ ...OUT, filter }] };
    const bridges = `bridges: ${JSON.stringify({ hook })}\n`;
    return findings(load(broker(`http: ${JSON.stringify(http)}`) + bridges)).join();
  };
  const loop = /would send its own messages again/;
  assert.match(found("127.0.0.1:9884", "http://127.0.0.1:9884/v1/topics/a/b?qos=1"), loop);
  assert.match(found("127.0.0.1:9884", "http://localhost:9884/v1/topics/a%2Fb"), loop);
  assert.match(found(":80", "http://[::1]/v1/topics/b", "{a,b}"), loop);
  assert.match(found("10.0.0.7:9884", "http://10.0.0.7:9884/v1/topics/a"), loop);
  assert.equal(found(":9884", "http://127.0.0.1:9884/v1/topics/b"), "");
  assert.equal(found(":9884", "http://127.0.0.1:9884/v1/topics/%ff"), "");
  assert.equal(found(":9884", "http://127.0.0.1:9885/v1/topics/a"), "");
  assert.equal(found(":9884", "http://central.example:9884/v1/topics/a"), "");
});
