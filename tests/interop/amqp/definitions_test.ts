/** Moves a deployment from RabbitMQ to saguin with the definitions that RabbitMQ exports. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { managedBroker } from "../../amqp/support/managed.ts";
import { reject } from "../../amqp/support/shortcuts.ts";
import { examples } from "../../manual/pages.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { freePort } from "../../support/ports.ts";
import { rabbitmq } from "../../support/rabbitmq.ts";
import { until } from "../../support/wait.ts";
import { run } from "./support.ts";

const DEPLOYMENT = {
  users: ["ann", "eve"].map((name) => ({ name, password: "secret", tags: [] })),
  vhosts: [{ name: "shop" }],
  permissions: [{ user: "ann", vhost: "shop", configure: "^tasks", write: "^in$", read: ".*" }],
  policies: [{
    vhost: "shop",
    name: "bounded",
    pattern: "^tasks",
    "apply-to": "queues",
    priority: 0,
    definition: { "max-length": 2, "dead-letter-exchange": "dead" },
  }],
  exchanges: ["in", "dead"].map((name) => ({
    vhost: "shop",
    name,
    type: "fanout",
    durable: true,
    auto_delete: false,
    arguments: {},
  })),
  queues: ["tasks", "failed"].map((name) => ({
    vhost: "shop",
    name,
    durable: true,
    auto_delete: false,
    arguments: {},
  })),
  bindings: [["in", "tasks"], ["dead", "failed"]].map(([source, destination]) => (
    {
      vhost: "shop",
      source,
      destination,
      destination_type: "queue",
      routing_key: "",
      arguments: {},
    }
  )),
};

/** Uses the deployment as its application would, and checks each answer. */
async function work(port: number): Promise<void> {
  const connect = (user: string, vhost: string, password = "secret") =>
    AmqpClient.connected(port, { user, vhost, password, channelMax: 8, frameMax: 131_072 });
  await assert.rejects(connect("eve", "shop"));
  await assert.rejects(connect("ann", "/"));
  await assert.rejects(connect("ann", "shop", "wrong"));
  using ann = await connect("ann", "shop");
  await ann.declare("tasks", { durable: true });
  await ann.call(amqp.confirmSelect(1), "select-ok");
  for (const body of ["1", "2", "3"]) await ann.call(amqp.publish(1, "in", "", body), "ack");
  await reject(ann, "tasks");
  const failed: string[] = [];
  await until("two dead letters", async () => failed.push(...await ann.drain("failed")) === 2);
  assert.deepEqual([failed, await ann.drain("tasks")], [["1", "2"], ["3"]]);
  for (
    const method of [
      amqp.publish(1, "", "tasks", "m"),
      amqp.queueDeclare(1, "other", { durable: true }),
    ]
  ) {
    await ann.send(method);
    await ann.expectChannelClose(403);
    await ann.openChannel(1);
  }
}

Deno.test("RabbitMQ's export behaves in saguin as in RabbitMQ, and RabbitMQ accepts saguin's export", async () => {
  const http = freePort();
  await using peer = await rabbitmq.start(undefined, http);
  await using broker = await managedBroker(true);
  const admin = async (port: number, words: string) =>
    (await run(
      "/usr/bin/python3",
      rabbitmq.admin,
      ...`-H 127.0.0.1 -P ${port} -q -f tsv ${words}`.split(" "),
    )).join("\n");
  const file = `${broker.process.place.directory}/definitions.json`;
  await Deno.writeTextFile(file, JSON.stringify(DEPLOYMENT));
  await admin(http, `import ${file}`);
  const [exporting, importing] = examples("rfcs/manual/virtual-hosts.md")[0].text.split("\n");
  const type = (line: string, port: number) =>
    admin(
      port,
      line.replace(/^rabbitmqadmin -H \S+ -P \d+ /, "").replace(/admin|PASSWORD/g, "guest")
        .replace("definitions.json", file),
    );
  await type(exporting, http);
  await work(peer.amqp);

  const port = freePort();
  await using started = await BrokerProcess.start((place) =>
    configurationText(place, {
      broker: `amqp: {definitions_file: ${file}, listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    })
  );
  await started.line(/listening for AMQP/);
  await work(port);

  await type(importing, broker.http);
  await work(broker.port);
  const lists = [
    "vhosts name",
    "users name",
    "permissions user vhost write",
    "policies name pattern",
  ];
  await Promise.all(lists.map(async (list) => {
    const lines = async (port: number) => (await admin(port, `list ${list}`)).split("\n").sort();
    assert.deepEqual(await lines(broker.http), await lines(http), list);
  }));
  using consumer = await AmqpClient.connected(broker.port, {
    user: "ann",
    vhost: "shop",
    password: "secret",
  });
  await consumer.call(amqp.consume(1, "tasks"), "consume-ok");
  assert.equal(await admin(broker.http, "list consumers queue.name"), "tasks");
  assert.equal(await admin(broker.http, "list channels user consumer_count"), "ann\t1");

  await admin(broker.http, `export ${file}`);
  await admin(http, "delete vhost name=shop");
  await admin(http, `import ${file}`);
  await work(peer.amqp);
});
