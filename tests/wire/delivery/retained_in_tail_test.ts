import assert from "node:assert/strict";
import { published, publishedTwice } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { InProcessServer } from "../../support/server.ts";
import { until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";

const WARNING = "no later subscriber gets a retained message in a channel with start: tail";
const WAYS = ["bridge", "http", "qos0", "qos1", "qos2", "will"];

Deno.test("the first retained publish of a run into a channel with start: tail is logged, however it comes", async () => {
  const retain = true;
  await using peer = await InProcessServer.start();
  await peer.publish(["bridge/status", "on", { retain }]);
  const http = `127.0.0.1:${freePort()}`;
  const topics = [{ direction: "in", filter: "bridge/#", topic: "bridge/$#" }];
  const bridge = { peer: `tcp://127.0.0.1:${peer.port}`, client_id: "site", topics };
  await using server = await InProcessServer.start({
    broker: `http: {listen: {tcp: {address: "${http}"}}}`,
    channels: WAYS.map((name) => `${name}: {type: append, start: tail}\n`).join("") +
      "log: {type: append}\nstate: {type: latest, filter: qos1/state}",
    more: `bridges: ${JSON.stringify({ bridge })}`,
  });
  const warnings = () => server.log.lines.filter(({ msg }) => msg === WARNING);

  const will = { topic: "will/status", payload: "off", retain };
  using device = await WireClient.connected(server.port, { keepAlive: 0, will });
  await published(device, "qos1/reading", "1");
  for (const topic of ["log/status", "qos1/state", "qos1/status", "qos1/second"]) {
    await published(device, topic, "on", { retain });
  }
  await published(device, "qos0/status", "on", { retain, qos: 0 });
  await publishedTwice(device, "qos2/status", "on", { retain });
  const url = `http://${http}/v1/topics/http/status?retain=true`;
  const answer = await fetch(url, { method: "POST", body: "on" });
  assert.ok(answer.ok, await answer.text());
  device.close();
  await until("the warnings", async () => {
    await server.time.pass(10);
    return warnings().length >= WAYS.length;
  });
  assert.deepEqual(
    warnings().map(({ level, fields }) => `${level} ${fields.channel} ${fields.topic}`).sort(),
    WAYS.map((name) => `warn ${name} ${name}/status`),
  );
  assert.match(String(warnings()[0].fields.remedy), /latest channel/);
});
