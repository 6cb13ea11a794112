// node_frameworks.mjs PORT NAME: a framework of Node with its defaults; prints what it came to.
import { Buffer } from "node:buffer";
import { EventEmitter, once } from "node:events";
import { createRequire } from "node:module";
import process from "node:process";

const require = createRequire(new URL("../../../.interop/amqp/", import.meta.url));
const [port, name] = process.argv.slice(2);
const url = `amqp://guest:guest@127.0.0.1:${port}`;
const seen = new EventEmitter();

async function nest() {
  const { Controller, Module } = require("@nestjs/common");
  const { NestFactory } = require("@nestjs/core");
  const { ClientProxyFactory, EventPattern, MessagePattern, Transport } = require(
    "@nestjs/microservices",
  );
  const { firstValueFrom } = require("rxjs");
  class Maths {
    sum([a, b]) {
      return a + b;
    }
    noted(text) {
      seen.emit("event", text);
    }
  }
  class App {}
  // Plain JavaScript has no decorators, so they are called.
  for (const [method, decorator] of [["sum", MessagePattern], ["noted", EventPattern]]) {
    decorator(method)(
      Maths.prototype,
      method,
      Object.getOwnPropertyDescriptor(Maths.prototype, method),
    );
  }
  Controller()(Maths);
  Module({ controllers: [Maths] })(App);
  const transport = { transport: Transport.RMQ, options: { urls: [url], queue: "maths" } };
  const service = await NestFactory.createMicroservice(App, { ...transport, logger: ["error"] });
  await service.listen();
  const client = ClientProxyFactory.create(transport);
  console.log(
    "send",
    ...await Promise.all([1, 2, 3].map((n) => firstValueFrom(client.send("sum", [n, n])))),
  );
  client.emit("noted", "hello");
  console.log("emit", ...await once(seen, "event"));
  await client.close();
  await service.close();
}

async function manager() {
  const connection = require("amqp-connection-manager").connect([url]);
  const channel = connection.createChannel({ setup: (made) => made.assertQueue("managed") });
  await channel.consume("managed", ({ content }) => seen.emit("message", `${content}`), {
    noAck: true,
  });
  const send = async (text) => {
    const [[got]] = await Promise.all([
      once(seen, "message"),
      channel.sendToQueue("managed", Buffer.from(text)),
    ]);
    console.log(got);
  };
  await send("connected");
  connection.reconnect();
  await once(channel, "connect");
  await send("connected again");
  await connection.close();
}

async function rascal() {
  const { BrokerAsPromised, withDefaultConfig } = require("rascal");
  const vhost = {
    connection: { url },
    exchanges: ["service", "delay", "retry", "dead"],
    queues: {
      work: { options: { deadLetterExchange: "dead" } },
      wait: { options: { deadLetterExchange: "retry", messageTtl: 20 } },
      failed: {},
    },
    bindings: [
      "service[order] -> work",
      "delay[delay.short] -> wait",
      "retry[work.#] -> work",
      "dead[#] -> failed",
    ],
    publications: {
      order: { exchange: "service", routingKey: "order" },
      later: { exchange: "delay", options: { CC: ["delay.short"] } },
    },
    subscriptions: { work: { queue: "work" }, failed: { queue: "failed" } },
  };
  const broker = await BrokerAsPromised.create(withDefaultConfig({ vhosts: { "/": vhost } }));
  const recovery = [
    { strategy: "forward", publication: "later", attempts: 2, xDeathFix: true },
    { strategy: "nack" },
  ];
  let attempts = 0;
  (await broker.subscribe("work")).on("message", (_message, _content, settle) => {
    settle(new Error(`attempt ${++attempts}`), recovery);
  });
  const failed = once(await broker.subscribe("failed"), "message");
  await broker.publish("order", { id: 7 });
  const [{ properties }, { id }, settle] = await failed;
  console.log("order", id, properties.headers["x-death"][0].reason, "after", attempts);
  await settle();
  await broker.shutdown();
}

async function amqplib() {
  const connection = await require("amqplib").connect(url);
  const channel = await connection.createChannel();
  const { queue } = await channel.assertQueue("", { exclusive: true });
  await connection.updateSecret(Buffer.from("new"), "renewed");
  for (let i = 0; i < 2_000; i++) channel.sendToQueue(queue, Buffer.from("in its buffer"));
  await connection.close();
  console.log("closed");
}

await ({ nest, manager, rascal, amqplib })[name]();
