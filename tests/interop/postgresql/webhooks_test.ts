import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { Receiver } from "../../bridge/receiver.ts";
import { publish } from "../../bridge/sites.ts";
import { until } from "../../support/wait.ts";
import { health, member, serving } from "./support/plant.ts";
import { serverOfFile } from "./support/server.ts";
import { findingsIn } from "./support/subject.ts";

const server = await serverOfFile();

Deno.test("a standby that takes over posts what MQTT and AMQP publishers sent", async () => {
  using receiver = new Receiver();
  const schema = server.schema();
  const options = {
    url: server.url,
    providerKeys: `schema: ${schema}`,
    channels: "crash: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
  };
  const bridges = `bridges: ${JSON.stringify({ hook: receiver.webhook(["#"]) })}\n`;
  await using one = await member(options, undefined, bridges);
  await serving(one);
  await using two = await member(options, undefined, bridges);
  assert.equal(await health(two), "503 standby");

  receiver.answer = () => 503;
  const topics = ["crash/a", "state/a", "plain/a", "jobs/a"];
  await publish(one, ...topics.map((topic) => `${topic}=mqtt`));
  using client = await AmqpClient.connected(one.amqp);
  await client.call(amqp.confirmSelect(1), "select-ok");
  for (const key of ["crash.a", "state.b", "plain.a"]) {
    const properties = amqp.PERSISTENT;
    await client.call(amqp.publish(1, "amq.topic", key, "amqp", { properties }), "ack");
  }
  await until("a failed request", () => receiver.posts.length > 0);
  await one.kill();
  const [{ id, topic }] = receiver.posts[0].records;
  receiver.answer = () => 200;
  const owed = [
    "crash/a=mqtt",
    "crash/a=amqp",
    "plain/a=mqtt",
    "plain/a=amqp",
    "state/a=mqtt",
    "state/b=amqp",
  ];
  await serving(two);
  const byTopic = (a: string, b: string) => a.split("=")[0].localeCompare(b.split("=")[0]);
  assert.deepEqual([...new Set(await receiver.upTo(...owed))].sort(byTopic), owed);
  assert.equal(receiver.accepted.find((record) => record.topic === topic)!.id, id);
  await two.stop();
  assert.deepEqual(await findingsIn(server, schema), []);
});
