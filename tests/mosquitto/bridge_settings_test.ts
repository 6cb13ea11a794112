/** The settings that tests/interop/converted_bridges_test.ts does not play. */
import assert from "node:assert/strict";
import { parse } from "yaml";
import { Certified } from "../support/certificates.ts";
import { translated } from "./translated.ts";

function converted(lines: string) {
  const { text, said } = translated({
    "mosquitto.conf": `connection up\naddress peer.example\ntopic a in 1\n${lines}`,
    "ca.pem": Certified.authority("plant").cert,
  });
  return { said, ...parse(text("saguin.yaml")!).bridges.up };
}

Deno.test("bridge_insecure skips the host name only under the bridge's own authority", () => {
  assert.equal(converted("bridge_insecure true\nbridge_cafile ca.pem").verify_host_name, false);
  const open = converted("bridge_insecure true\nbridge_tls_use_os_certs true");
  assert.equal(open.verify_host_name, undefined);
  assert.match(open.said, /bridge_insecure needs the peer's own authority/);
});

Deno.test("a session expiry counts only over MQTT 5, and not with cleansession", () => {
  const session = (lines: string) => {
    const up = converted(`bridge_session_expiry_interval 60\n${lines}`);
    return [up.protocol_version, up.clean_session, up.session_expiry];
  };
  const five = "bridge_protocol_version mqttv50";
  assert.deepEqual(session(""), ["3.1.1", undefined, "365d"]);
  assert.deepEqual(session(five), ["5", undefined, "60s"]);
  assert.deepEqual(session(`${five}\ncleansession true`), ["5", true, undefined]);
});

Deno.test("max_inflight_messages is kept, with mosquitto's default", () => {
  const limit = (line: string) =>
    translated({ "mosquitto.conf": line }).broker.limits.max_inflight_messages;
  const lines = ["", "max_inflight_messages 1", "max_inflight_messages 0"];
  assert.deepEqual(lines.map(limit), [20, 1, undefined]);
});

Deno.test("a queue that mosquitto lost at a restart is named", () => {
  const isNamed = (global: string, lines: string) =>
    /connection keeps its queue over a restart/.test(
      translated({ "mosquitto.conf": `${global}\nconnection up\naddress peer.example\n${lines}` })
        .said,
    );
  assert.ok(isNamed("", "topic a out 1"));
  assert.ok(!isNamed("persistence true", "topic a out 1"));
  assert.ok(!isNamed("", "topic a out 0\ntopic b in 1"));
  assert.ok(!isNamed("", "topic a out 1\ncleansession true"));
});

Deno.test("several addresses become a list, and a main address is remarked on", () => {
  for (const [key, robin] of [["address", true], ["addresses", false]]) {
    const { text, said } = translated({
      "mosquitto.conf": `connection up\n${key} a b:2  ::1:3 [::1]:4 a:1883 c:0 # spare\n` +
        `round_robin ${robin}\ntopic a in 1\n`,
    });
    const peers = ["a:1883", "b:2", "[::1]:3", "[::1]:4"].map((each) => `tcp://${each}`);
    assert.deepEqual(parse(text("saguin.yaml")!).bridges.up.peer, peers);
    assert.match(said, /has a wrong address/);
    assert.equal(/round_robin/.test(said), !robin);
  }
});
