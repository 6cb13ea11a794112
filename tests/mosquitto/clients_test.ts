import assert from "node:assert/strict";
import { parse } from "yaml";
import { TEMPLATE } from "../../src/cli/init_template.ts";
import { translated } from "./translated.ts";

Deno.test("a conversion suits Node-RED and libmosquitto, as --init and the home's example do", () => {
  const home = Deno.readTextFileSync(new URL("../../fixtures/home-hub.yaml", import.meta.url));
  const converted = translated({ "mosquitto.conf": "listener 1883\n" });
  for (const { broker } of [converted, parse(TEMPLATE), parse(home)]) {
    assert.deepEqual(broker.mqtt.single_identifier_for, ["nodered*", "node-red*"]);
    assert.equal(broker.mqtt.announce_stop, false);
  }
});

Deno.test("a listener behind a proxy is advised trusted_proxies, unless the proxy names its users", () => {
  const lines = "listener 1883\nlistener 1884\nenable_proxy_protocol 2\n";
  const { said, broker } = translated({ "mosquitto.conf": lines });
  assert.match(said, /enable_proxy_protocol .* in trusted_proxies/);
  assert.doesNotMatch(said, /unix/);
  assert.equal(broker.mqtt.listen.tcp.length, 1);
  const named = translated({ "mosquitto.conf": `${lines}use_identity_as_username true\n` });
  assert.match(named.said, /enable_proxy_protocol .* unix listener with proxy_protocol: true/);
});
