/** RabbitMQ's own command line tool against `/api`. */
import assert from "node:assert/strict";
import { managedBroker } from "../../amqp/support/managed.ts";
import { rabbitmq } from "../../support/rabbitmq.ts";
import { run } from "./support.ts";

Deno.test("rabbitmqadmin declares, publishes, lists, gets, purges and deletes", async () => {
  await using broker = await managedBroker(true);
  const admin = async (words: string) =>
    (await run(
      "/usr/bin/python3",
      rabbitmq.admin,
      ...`-H 127.0.0.1 -P ${broker.http} -q -f tsv ${words}`.split(" "),
    ))
      .join("\n");
  await admin("declare exchange name=x type=topic");
  await admin("declare queue name=q queue_type=quorum");
  await admin("declare binding source=x destination=q routing_key=a.#");
  for (const payload of ["one", "two"]) {
    await admin(`publish exchange=x routing_key=a.b payload=${payload} properties={"unknown":1}`);
  }
  assert.match(await admin("get queue=q ackmode=ack_requeue_false"), /^a\.b\tx\t1\tone\t/);
  assert.equal(await admin("list queues name type messages"), "q\tquorum\t1");
  assert.equal(await admin("list bindings"), "\tq\tq\nx\tq\ta.#");
  await admin("delete binding source=x destination_type=queue destination=q properties_key=a.%23");
  assert.equal(await admin("list bindings"), "\tq\tq");
  await admin("purge queue name=q");
  assert.match(await admin("show overview"), /^3\.13\.0\tsaguin@\S+\t0\t1$/);
  await admin("declare user name=ann password=secret tags=");
  assert.equal(await admin("list users name"), "ann");
  await admin("delete exchange name=x");
  await admin("delete queue name=q");
  assert.match(await admin("list exchanges name"), /amq\.topic$/);
  assert.deepEqual((await broker.api("GET queues")).json, []);
});
