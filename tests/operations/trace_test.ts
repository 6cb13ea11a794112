import assert from "node:assert/strict";
import { PacketTrace } from "../../src/broker/diagnostics/trace.ts";
import { LogfmtLog } from "../../src/platform/log/log.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BrokerProcess, configurationText, type Place } from "../support/broker_process.ts";
import { published, subscribed, taken } from "../support/clients.ts";
import { basic } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";

Deno.test("a trace follows one client or topic, and debug logs every packet", async () => {
  const [http, amqpPort] = [freePort(), freePort()];
  const file = (logLevel: "warn" | "debug") => (place: Place) => {
    Deno.writeTextFileSync(`${place.directory}/operators`, `ada:${cheapHash("engine")}:all\n`);
    return configurationText(place, {
      logLevel,
      broker: `amqp: {listen: {tcp: {address: "127.0.0.1:${amqpPort}"}}}\n` +
        `operations: {actions: true, password_file: ${place.directory}/operators, ` +
        `listen: {tcp: {address: "127.0.0.1:${http}"}}}`,
    });
  };
  await using broker = await BrokerProcess.start(file("warn"));
  const ask = async (path: string, body?: object) => {
    const response = await fetch(`http://127.0.0.1:${http}/v1/${path}`, {
      method: body ? "POST" : "GET",
      headers: { ...basic("ada", "engine"), "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    return { status: response.status, ...await response.json() };
  };
  for (const body of [{}, { topic: "a/#/b" }, { client: "a", seconds: 3_601 }]) {
    assert.equal((await ask("actions/trace", body)).status, 400);
  }
  await ask("actions/trace", { client: "valve" });
  await ask("actions/trace", { topic: "state/+" });
  const login = { userName: "hush-user", password: "hush-word" };
  using valve = await WireClient.connected(broker.port, { clientId: "valve", ...login });
  using other = await WireClient.connected(broker.port, { clientId: "other" });
  await subscribed(valve, "orders/#");
  await published(other, "orders/open", "hush-payload");
  await taken(valve);
  await published(valve, "elsewhere", "");
  await published(other, "state/shut", "", { properties: { topicAlias: 1 } });
  await published(other, "", "", { properties: { topicAlias: 1 } });
  using rabbit = await AmqpClient.connected(amqpPort);
  await rabbit.send(amqp.publish(1, "amq.topic", "state.open", "hush-payload"));
  await rabbit.declare("untraced");
  const { traces, packets } = await ask("operations/sessions/traces");
  assert.equal(traces.length, 2);
  assert.deepEqual(
    packets.map((p) =>
      [p.channel ?? p.client, p.direction, p.type, p.topic ?? p.filter ?? p.routing_key].join(" ")
        .trim()
    ),
    [
      "valve in CONNECT",
      "valve out CONNACK",
      "valve in SUBSCRIBE orders/#",
      "valve out SUBACK",
      "valve out PUBLISH orders/open",
      "valve in PUBACK",
      "valve in PUBLISH elsewhere",
      "valve out PUBACK",
      "other in PUBLISH state/shut",
      "other out PUBACK",
      "other in PUBLISH state/shut",
      "other out PUBACK",
      "1 in basic.publish state.open",
    ],
  );
  await broker.line(/level=INFO .*msg="traced packet" client=valve direction=in type=SUBSCRIBE/);
  assert.equal((await ask("actions/stop-trace", { client: "valve" })).status, 200);
  assert.equal((await ask("actions/stop-trace", { client: "valve" })).status, 404);

  broker.configure(file("debug"));
  broker.signal("SIGHUP");
  await broker.line(/msg="log level"/);
  using _mqtt = await WireClient.connected(broker.port, { clientId: "late", ...login });
  using _amqp = await AmqpClient.connected(amqpPort, { user: "u", password: "hush-word" });
  await broker.line(/level=DEBUG .*msg="packet" client=late direction=in type=CONNECT/);
  await broker.line(/level=DEBUG .*direction=out type=channel.open-ok/);
  assert.doesNotMatch(broker.lines.join("\n"), /hush/);
});

Deno.test("a trace ends by itself, and counts the packets beyond its rate", () => {
  const lines: string[] = [];
  const clock = { monotonic: () => 0, wall: () => 0n };
  const log = new LogfmtLog("b", "info", clock, (line) => lines.push(line));
  const due: [number, () => void][] = [];
  const timers = { after: (ms, fire) => (due.push([ms, fire]), { cancel() {} }), stop() {} };
  const trace = new PacketTrace();
  trace.attach({ log, always: log, clock, timers });
  trace.start({ client: "a" }, 5);
  for (let n = 0; n < 250; n++) trace.packet({ names: ["a"], topics: [], fields: {} });
  const [[ms, fire]] = due;
  fire();
  assert.deepEqual([ms, trace.on], [5_000, false]);
  assert.equal(lines.filter((line) => line.includes("traced packet")).length, 200);
  assert.match(lines.at(-2), /left out packets" packets=50/);
});
