/** A mosquitto that is told nothing but the address and a topic holds a bridge to this broker. */
import assert from "node:assert/strict";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

for (const version of ["mqttv31", "mqttv311", "mqttv50"]) {
  Deno.test(`a bridge of mosquitto (${version}) connects at once and carries both ways without an echo`, async () => {
    await using broker = await BrokerProcess.start((place) =>
      configurationText(place, { provider: "memory" })
    );
    using here = await WireClient.connected(broker.port);
    await published(here, "hall/down", "ready", { retain: true });
    await subscribed(here, "hall/up");
    const port = freePort();
    const file = `${broker.directory}/mosquitto.conf`;
    Deno.writeTextFileSync(
      file,
      `listener ${port} 127.0.0.1
allow_anonymous true
connection uplink
address 127.0.0.1:${broker.port}
bridge_protocol_version ${version}
topic hall/# both 1
`,
    );
    await using _ = new Deno.Command("/usr/sbin/mosquitto", {
      args: ["-c", file],
      stdout: "null",
      stderr: "null",
    }).spawn();
    await broker.line(/a client connected" client=\S*uplink /);
    using there = await WireClient.connected(port);
    await subscribed(there, "hall/#", 1, { noLocal: true });
    await taken(there, "hall/down", "ready");
    await published(there, "hall/up", "1");
    await taken(here, "hall/up", "1");
    await published(here, "hall/down", "2");
    await taken(there, "hall/down", "2");
    assert.deepEqual(
      broker.lines.filter((line) => /refused|(closed|ended) a connection/.test(line)),
      [],
    );
  });
}
