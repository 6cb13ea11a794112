/** The page's default port is fixed, so this needs a machine of its own. It takes root. */
import assert from "node:assert/strict";
import { Gateway } from "./gateway.ts";

Deno.test("05 2.1 a page that nothing names gives way, and each broker's health stays its own", async () => {
  await using gateway = await Gateway.boot();
  const health = async (port: number) =>
    (await gateway.machine.attempt(`SAGUIN_MQTT_PORT=${port} /opt/bin/saguin --health`)).code;
  await gateway.start("saguin --data first");
  assert.match(gateway.log, /Page +http:\/\/127.0.0.1:9883/);
  assert.deepEqual([await health(1883), await health(1884)], [0, 1]);
  const [, first] = /pid=(\d+)/.exec(gateway.log)!;

  await gateway.start("SAGUIN_MQTT_PORT=1884 saguin --data second");
  assert.match(gateway.log, /the page is not served, because its default port is taken/);
  assert.doesNotMatch(gateway.log, /Page +http/);
  await assert.rejects(
    gateway.type("SAGUIN_HTTP_PORT=9883 saguin -p 1885 --data third"),
    /cannot listen on 127.0.0.1:9883/,
  );
  await gateway.type(`kill -9 ${first}; while [ -d /proc/${first} ]; do sleep 0.05; done`);
  assert.equal(await health(1884), 0);
});
