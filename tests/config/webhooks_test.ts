import assert from "node:assert/strict";
import { writeOut } from "../../src/config/output.ts";
import { accepted, channels, findings, load } from "./support.ts";

const OUT = { direction: "out", filter: "a/#" };
const SIGNING = `whsec_${btoa("hush".repeat(8))}`;

function text(keys: object): string {
  const hook = { peer: "https://receiver.example", topics: [OUT], ...keys };
  return `${channels("log: {type: append}")}bridges: ${JSON.stringify({ hook })}\n`;
}

Deno.test("H3.10 what a webhook cannot honour is one finding, which shows no secret", () => {
  const mqtt = { peer: "tcp://far.example:1", client_id: "c", topics: [{ ...OUT, topic: "b" }] };
  const cases: [object, string][] = [
    [{ topics: [{ ...OUT, direction: "in" }] }, "a webhook only sends"],
    [{ topics: [{ ...OUT, direction: "both" }] }, "a webhook only sends"],
    [{ topics: [{ ...OUT, relay: true }] }, "always relays"],
    [{ client_id: "c" }, "is for an MQTT peer"],
    [{ send_existing_values: true }, "heals no values"],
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

Deno.test("H3.10 --output hides a webhook's secrets, and prints only keys that it takes", () => {
  const printed = (keys: object) => writeOut(load(text(keys)).settings);
  const peer = "https://hush:hush@receiver.example/hush?hush";
  const hidden = printed({ peer, signing_secret: SIGNING, headers: { a: "hush" } });
  assert.doesNotMatch(hidden, /hush|aHVzaG/);
  assert.deepEqual(accepted(load(printed({}))).bridges, accepted(load(text({}))).bridges);
});
