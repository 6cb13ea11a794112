/**
 * AMQP in both directions of the crossing, and an exchange of its own whose queue has dead letters.
 * With an ACL file, a restricted user reads a queue too.
 */
import * as bytes from "../../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../../amqp/support/client.ts";
import { freePort } from "../../../support/ports.ts";
import { AmqpConsumer, AmqpPublisher } from "../clients/amqp_clients.ts";
import { PASSWORD, TRUSTED_USER } from "../clients/client.ts";
import { within } from "../clients/mqtt_reader.ts";
import type { Area, Message } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";
import { GUEST, guestTerms } from "./acl.ts";

/** The exchange has the name of the area. */
const orders: Area = { name: "orders", kind: "amqp" };
const DEAD_LETTERS = { "x-dead-letter-exchange": "amq.fanout" };

function isRejected({ id }: Message): boolean {
  return id % 5 === 0;
}

async function declare(
  port: number,
  user: string,
  queue: string,
  bindings: readonly (readonly [exchange: string, key: string])[],
  args = {},
): Promise<void> {
  using client = await AmqpClient.connected(port, { user, password: PASSWORD });
  await client.declare(queue, { durable: true, args });
  for (const [exchange, key] of bindings) {
    if (exchange === orders.name) {
      await client.send(bytes.exchangeDeclare(1, exchange, "topic", { durable: true }));
      await client.next();
    }
    await client.call(bytes.queueBind(1, queue, exchange, key), "bind-ok");
  }
  await client.close();
}

async function addCrossingQueues(run: Run, port: number, areas: readonly Area[]): Promise<void> {
  const bindings = areas.map(({ name }) => ["amq.topic", `${name}.#`] as const);
  const consumer = (name: string, once: boolean) => {
    const destination = run.ledger.destination({ name, takes: within(areas), ordered: true, once });
    return run.addConsumer(new AmqpConsumer(run, { name, port, destination }));
  };
  await declare(port, TRUSTED_USER, "amqp-copies", bindings);
  await consumer("amqp-copies", false);
  // Nobody reads this queue before the end, so no redelivery can explain a second copy in it.
  await declare(port, TRUSTED_USER, "amqp-archive", bindings);
  run.hooks.finish.push(async () => void await consumer("amqp-archive", true));
  if (!run.has("acl")) return;
  const name = `${GUEST}-amqp`;
  await declare(port, GUEST, name, bindings);
  const destination = run.ledger.destination({ ...guestTerms(run, name, areas), once: false });
  await run.addConsumer(new AmqpConsumer(run, { name, port, user: GUEST, destination }));
}

async function addOrderQueues(run: Run, port: number): Promise<void> {
  await declare(port, TRUSTED_USER, "amqp-dead", [["amq.fanout", ""]]);
  await declare(port, TRUSTED_USER, "amqp-orders", [[orders.name, "#"]], DEAD_LETTERS);
  const isOrder = within([orders]);
  for (const name of ["amqp-orders", "amqp-dead"]) {
    const dead = name === "amqp-dead";
    const takes = (message: Message) => isOrder(message) && (!dead || isRejected(message));
    const destination = run.ledger.destination({ name, takes, ordered: !dead, once: false });
    const rejects = dead ? undefined : isRejected;
    await run.addConsumer(new AmqpConsumer(run, { name, port, destination, rejects }));
  }
}

const ports = new WeakMap<Run, number>();

export const amqp: Feature = {
  name: "amqp",
  configure(run) {
    ports.set(run, freePort());
    run.set("broker.amqp.listen.tcp.address", `127.0.0.1:${ports.get(run)}`);
  },
  async start(run) {
    const port = ports.get(run)!;
    const areas = run.areasOf("broadcast", "append");
    await addCrossingQueues(run, port, areas);
    await addOrderQueues(run, port);
    const publisher = await run.connect(new AmqpPublisher(run, { name: "erp", port }));
    run.addStreams(publisher, [orders, ...run.areas.filter(({ retain }) => !retain)], [1]);
  },
};
