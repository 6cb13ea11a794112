import assert from "node:assert/strict";
import { BrokerProcess, configurationText, executable } from "../support/broker_process.ts";

for (const [connections, warned] of [[1_000, true], [100, false]]) {
  Deno.test(`F10 512 descriptors for ${connections} connections: ${warned ? "a" : "no"} warning`, async () => {
    await using broker = await BrokerProcess.start(
      (place) => configurationText(place, { limits: `max_connections: ${connections}` }),
      undefined,
      () => ["sh", "-c", 'ulimit -n 512; exec "$@"', "sh", executable()],
    );
    assert.equal((await broker.stop()).code, 0);
    const warning = /WARN.*too few file descriptors.* room_for=[23]\d\d/;
    assert.equal(broker.lines.some((line) => warning.test(line)), warned);
  });
}
