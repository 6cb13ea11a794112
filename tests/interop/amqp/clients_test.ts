/** Unmodified AMQP clients against a running broker. `clients.sh` puts them in place before. */
import assert from "node:assert/strict";
import * as YAML from "yaml";
import { cheapHash } from "../../auth/cheap_hash.ts";
import { example } from "../../manual/pages.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { write } from "../../support/tls_listeners.ts";
import { WireClient } from "../../support/wire.ts";
import { quickstart } from "../quickstart.ts";
import { Program } from "../recipes/program.ts";
import { amqpBroker, HERE, ROOT, run } from "./support.ts";

/** Prints what a scenario came to, a line each. */
type Client = (ports: { amqp: number; mqtt: number }, scenario: string) => Promise<string[]>;

const CLIENTS: Readonly<Record<string, Client>> = {
  pika({ amqp, mqtt }, scenario) {
    const script = HERE + "pika_client.py";
    return run("/usr/bin/python3", script, String(amqp), scenario, String(mqtt));
  },
  amqplib({ amqp, mqtt }, scenario) {
    const script = HERE + "amqplib_client.mjs";
    return run("node", script, ROOT + ".interop", String(amqp), scenario, String(mqtt));
  },
};

/** Python and JavaScript write a truth differently. */
const truths = (lines: readonly string[]) =>
  lines.map((line) => line.replaceAll("True", "true").replaceAll("False", "false"));

for (const [name, client] of Object.entries(CLIENTS)) {
  const play = async (
    { process, port }: { process: BrokerProcess; port: number },
    scenario: string,
    expected: readonly string[],
  ) => {
    const lines = await client({ amqp: port, mqtt: process.port }, scenario);
    assert.deepEqual(truths(lines), expected);
  };

  Deno.test(`${name}: direct, fanout and topic exchanges route by their tables`, async () => {
    const started = await amqpBroker();
    await using _ = started.process;
    await play(started, "exchanges", [
      "product RabbitMQ",
      "q.paid order-1001 order-1002",
      "q.refund order-0999",
      "node-a invalidate:/products/42",
      "node-b invalidate:/products/42",
      "node-c invalidate:/products/42",
      "all-errors api.error",
      "eu-everything eu.west.db.error eu.west.db.slow eu",
      "eu-west-db eu.west.db.error eu.west.db.slow",
    ]);
  });

  Deno.test(`${name}: confirms, a return before its confirm, nack with requeue, a refusal by name`, async () => {
    const started = await amqpBroker();
    await using _ = started.process;
    await play(started, "confirms", [
      "confirmed",
      "unroutable 312 NO_ROUTE lost?",
      "got resize:img-1.png redelivered false",
      "got resize:img-1.png redelivered true",
      "left",
      "refused NOT_IMPLEMENTED - exchange type 'x-random' is not supported; " +
      "supported: direct, fanout, topic, headers",
    ]);
  });

  Deno.test(`${name}: competing consumers share in turn, and by capacity with a prefetch of one`, async () => {
    const started = await amqpBroker();
    await using _ = started.process;
    await play(started, "workers", [
      "unlimited 6 6",
      "in turn true",
      "prefetch 1 true true",
      "all once true",
    ]);
  });

  Deno.test(`${name}: a durable queue over kill -9`, async () => {
    const started = await amqpBroker();
    const { process } = started;
    await using _ = process;
    await play(started, "durable_before", ["confirmed 5"]);
    await process.kill();
    await process.startAgain();
    await process.line(/AMQP recovered what is stored.* queues=1 messages=3/);
    await play(started, "durable_after", [
      "invoice-1 true text/plain 2",
      "invoice-2 true text/plain 2",
      "invoice-3 true text/plain 2",
      "scratch 404",
    ]);
    await process.kill();
    await process.startAgain();
    await play(started, "durable_after", ["scratch 404"]);
  });

  Deno.test(`${name} and mosquitto: a sensor reaches a worker, and a command comes back`, async () => {
    const started = await amqpBroker();
    await using _ = started.process;
    await play(started, "crossing", [
      "Client probe received PUBACK (Mid: 1, RC:0)",
      "Client probe received PUBACK (Mid: 1, RC:0)",
      'amq.topic sensors.boiler.temp 2 {"value": 91.5, "unit": "C"}',
      'devices/valve7/cmd {"open": false}',
    ]);
  });

  Deno.test(`${name} and mosquitto: the worker down, the broker killed, nothing acknowledged is lost`, async () => {
    const started = await amqpBroker();
    const { process } = started;
    await using _ = process;
    await play(started, "hardest_before", [
      "Client probe received PUBACK (Mid: 1, RC:0)",
      "Client probe received PUBACK (Mid: 1, RC:0)",
    ]);
    await process.kill();
    await process.startAgain();
    await process.line(/AMQP recovered what is stored.* queues=1 messages=2/);
    await play(started, "hardest_after", [
      'amq.topic sensors.boiler.temp 2 {"value": 92.8, "unit": "C"}',
      'amq.topic sensors.boiler.temp 2 {"value": 95.1, "unit": "C"}',
    ]);
  });
}

Deno.test("amqplib: headers, prefetch, refusals, large bodies in small frames, a cancelled consumer", async () => {
  const { process, port } = await amqpBroker();
  await using _ = process;
  const expected = {
    properties: ["hello false"],
    prefetch: ["at most 3 all true"],
    refusals: ["404", "540", "403", "406"],
    large_bodies: ["500000 true"],
    cancelled: ["null"],
  };
  for (const [scenario, lines] of Object.entries(expected)) {
    assert.deepEqual(
      await CLIENTS.amqplib({ amqp: port, mqtt: process.port }, scenario),
      lines,
      scenario,
    );
  }
});

Deno.test("the manual's worker gets MQTT messages with the manual's listener and rules", async () => {
  const port = freePort();
  const shown = (heading: string, language: string, page = "amqp.md") =>
    example(`rfcs/manual/${page}`, heading, language).replace("5672", `${port}`);
  const acl = YAML.parse(shown("AMQP permissions", "yaml", "amqp-permissions.md"));
  acl.roles.device = [{ topic: "plant/#", allow: ["write"] }];
  acl.users.kiln = ["device"];
  await using broker = await BrokerProcess.start((place) => {
    const whole = YAML.parse(quickstart(place, 0, shown("AMQP", "yaml")));
    const users = ["worker", "kiln"].map((name) => `${name}:${cheapHash("secret")}\n`);
    whole.broker.mqtt.password_file = write(place, "users", users.join(""));
    whole.broker.mqtt.acl_file = write(place, "acl.yaml", YAML.stringify(acl));
    return YAML.stringify(whole);
  });
  await broker.line(/listening for AMQP/);
  await using worker = new Program("/usr/bin/python3", "-c", shown("AMQP", "python"));
  using kiln = await WireClient.connected(broker.port, { userName: "kiln", password: "secret" });
  await worker.until("a message", async () => {
    await kiln.publish({ topic: "plant/kiln", payload: "412.5" });
    return worker.output.includes("plant.kiln 412.5\n");
  });
});
