/** A counter is declared once, in a table, for MQTT and for AMQP. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { counter } from "../../src/broker/diagnostics/counter_table.ts";
import { withCounters } from "../../src/operations/metrics/counter_families.ts";
import * as amqp from "../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../amqp/support/client.ts";
import { BrokerProcess, configurationText } from "../support/broker_process.ts";
import { Metrics } from "../support/metrics.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Starts a broker with an AMQP listener and an operations listener. */
async function start(command?: (directory: string) => string[]) {
  const [amqpPort, httpPort] = [freePort(), freePort()];
  const listen = (port: number) => `  listen:\n    tcp:\n      address: 127.0.0.1:${port}`;
  const keys = `amqp:\n${listen(amqpPort)}\noperations:\n${listen(httpPort)}`;
  const broker = await BrokerProcess.start(
    (place) => configurationText(place, { broker: keys }),
    undefined,
    command,
  );
  await broker.line(/the broker is running/);
  const get = (path: string) => fetch(`http://127.0.0.1:${httpPort}${path}`);
  return { broker, amqpPort, get };
}

/** Inserts `text` after the first match of `pattern` in a file. */
function insertAfter(path: string, pattern: RegExp, text: string): void {
  const source = Deno.readTextFileSync(path);
  assert.match(source, pattern);
  Deno.writeTextFileSync(path, source.replace(pattern, (match) => match + text));
}

Deno.test("one row in a table and its increment give a new metric, for MQTT and for AMQP", async () => {
  const started = await start((directory) => {
    const copy = `${directory}/source`;
    for (const name of ["src", "main.ts", "worker.ts", "deno.json", "package.json"]) {
      cpSync(ROOT + name, `${copy}/${name}`, { recursive: true });
    }
    Deno.symlinkSync(`${ROOT}node_modules`, `${copy}/node_modules`);
    for (
      const [table, increments, name] of [
        ["broker/diagnostics/counters.ts", "mqtt/reading.ts", "mqtt"],
        ["amqp/counters.ts", "amqp/channel/publishes.ts", "amqp"],
      ]
    ) {
      insertAfter(
        `${copy}/src/${table}`,
        /_COUNTERS = \{/,
        `plain: counter({ metric: "new_${name}_total", help: "Plain." }),
         split: labelled({
           metric: "new_${name}_split_total", help: "Split.", label: "side", values: ["a", "b"],
         }),`,
      );
      const path = `${copy}/src/${increments}`;
      const increment = /([\w.]*counters)\.(?:packetsReceived|published)\+\+;/;
      const [, counters] = increment.exec(Deno.readTextFileSync(path))!;
      insertAfter(path, increment, `${counters}.plain++; ${counters}.split.add("b", 5);`);
    }
    const flags = [
      "-A",
      "--quiet",
      "--no-lock",
      "--node-modules-dir=manual",
      "--config",
      `${copy}/deno.json`,
    ];
    return [Deno.execPath(), "run", ...flags, `${copy}/main.ts`];
  });
  await using broker = started.broker;
  using mqtt = await WireClient.connected(broker.port);
  await mqtt.publish({ topic: "t", payload: "", qos: 1, packetId: 1 });
  await mqtt.expectPuback(1);
  using client = await AmqpClient.connected(started.amqpPort);
  await client.send(...["a", "b", "c"].map((body) => amqp.publish(1, "", "nowhere", body)));
  await client.declare("q");

  const metrics = Metrics.parse(await (await started.get("/metrics")).text());
  const mqttPackets = metrics.get("new_mqtt_total")!;
  assert.ok(mqttPackets >= 2, "the CONNECT and the PUBLISH were counted");
  for (const [name, count] of [["mqtt", mqttPackets], ["amqp", 3]] as const) {
    assert.deepEqual(metrics.families.get(`new_${name}_total`), {
      type: "counter",
      help: "Plain.",
      samples: [{ labels: {}, value: count }],
    });
    assert.deepEqual(metrics.families.get(`new_${name}_split_total`)?.samples, [
      { labels: { side: "a" }, value: 0 },
      { labels: { side: "b" }, value: 5 * count },
    ]);
  }
});

Deno.test("a row that follows a metric which does not exist is an error", () => {
  const table = { lost: counter({ metric: "lost_total", help: "Lost.", after: "typo" }) };
  assert.throws(() => withCounters([], table, () => ({})), /lost_total follows typo/);
});

Deno.test("the plots of the page count the deliveries, bytes and refusals of AMQP", async () => {
  const started = await start();
  await using _broker = started.broker;
  const read = async () =>
    (await (await started.get("/v1/operations/overview/status")).json()).counters;
  const before = await read();
  using client = await AmqpClient.connected(started.amqpPort);
  await client.declare("q");
  const body = "x".repeat(10_000);
  await client.send(...[1, 2, 3].map(() => amqp.publish(1, "", "q", body)));
  await client.get("q", true);
  await client.call(amqp.consume(1, "q"), "consume-ok");
  await client.deliveries(2);
  await client.send(amqp.queueDeclare(1, "missing", { passive: true }));
  await client.expectChannelClose(404);

  // The stats are cached for a second, so the last deliveries may not be in them yet.
  await until("newer stats", async () => (await read()).bytes_out - before.bytes_out > 30_000);
  const counters = await read();
  for (const name in counters) counters[name] -= before[name];
  const { bytes_in: received, bytes_out: sent, ...counts } = counters;
  assert.deepEqual(counts, { publishes: 3, deliveries: 3, refused: 1, dropped: 0 });
  // The handshake and the frame headers add less than 2,000 bytes in each direction.
  for (const bytes of [received, sent]) assert.ok(bytes > 30_000 && bytes < 32_000, `${bytes}`);
});
