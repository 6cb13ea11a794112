import assert from "node:assert/strict";
import { translated } from "./translated.ts";

Deno.test("a listener behind a proxy is advised trusted_proxies, unless the proxy names its users", () => {
  const lines = "listener 1883\nlistener 1884\nenable_proxy_protocol 2\n";
  const { said, broker } = translated({ "mosquitto.conf": lines });
  assert.match(said, /enable_proxy_protocol .* in trusted_proxies/);
  assert.doesNotMatch(said, /unix/);
  assert.equal(broker.mqtt.listen.tcp.length, 1);
  const named = translated({ "mosquitto.conf": `${lines}use_identity_as_username true\n` });
  assert.match(named.said, /enable_proxy_protocol .* unix listener with proxy_protocol: true/);
});
