/** The ways in which clients keep a running broker busy for `ms`. */
import * as amqp from "../../tests/amqp/support/amqp_bytes.ts";
import { AmqpLoad } from "../support/amqp_load.ts";
import { load } from "../support/brokers.ts";
import { amqpPublisher, httpPublisher, mqttPublisher } from "../support/publishers.ts";
import type { Publisher } from "../support/publishers.ts";
import type { WorkersResult } from "../support/workers.ts";
import type { Site, Taken } from "./site.ts";

const PAYLOAD = "x".repeat(128);

/** Keeps `window` publishes in flight on each connection, until `goesOn` says no to their count. */
export async function publishing(
  site: Site,
  connect: (n: number) => Promise<Publisher>,
  [connections, window]: readonly number[],
  goesOn: (sent: number) => boolean,
  topic = "events/reading",
): Promise<Taken> {
  using open = new DisposableStack();
  const publishers: Publisher[] = [];
  for (let n = 0; n < connections; n++) publishers.push(open.use(await connect(n)));
  return await site.timed(async () => {
    let sent = 0;
    await Promise.all(publishers.flatMap((publisher) =>
      Array.from({ length: window }, async () => {
        while (goesOn(sent)) {
          sent++;
          await publisher.publish(topic, PAYLOAD);
        }
      })
    ));
    return sent;
  });
}

/** The time runs from the first question. */
function during(ms: number): () => boolean {
  let end: number | undefined;
  return () => performance.now() < (end ??= performance.now() + ms);
}

export function mqtt(qos: 1 | 2, ...shape: [connections: number, window: number]) {
  return (site: Site, ms: number) => {
    // QoS 2 promises its "exactly once" only to a session that outlives its connection.
    const options = { qos, isDurable: qos === 2 };
    const connect = (n: number) => mqttPublisher(site.broker.port, `qos${qos}-${n}`, options);
    return publishing(site, connect, shape, during(ms));
  };
}

export function confirms(...shape: [connections: number, window: number]) {
  return async (site: Site, ms: number) => {
    using owner = await AmqpLoad.connect(site.amqpPort);
    await owner.call(amqp.queueDeclare(1, "orders", { durable: true }), 50, 11);
    const connect = () => amqpPublisher(site.amqpPort, "");
    const taken = await publishing(site, connect, shape, during(ms), "orders");
    await owner.call(amqp.queueDelete(1, "orders"), 50, 41);
    return taken;
  };
}

export function http(connections: number) {
  return (site: Site, ms: number) =>
    publishing(site, () => httpPublisher(site.httpPort), [connections, 1], during(ms));
}

/** A job's flushes are those of its publish, its delivery and its reply together. */
export function jobs(workers: number, window: number, backlog: number) {
  return async (
    { broker: { port }, storage: { trace } }: Site,
    ms: number,
  ): Promise<Taken> => {
    const before = trace.count;
    const { rate, done } = await load<WorkersResult>({ name: "saguin", port }, "workers.ts", {
      workers,
      window,
      backlog,
      filter: "$saguin/queue/jobs",
      topic: "jobs/a",
      payload: PAYLOAD.length,
      warmup: 0,
      measure: ms,
      leave: 0,
    });
    return { rate, flushes: (trace.count - before) / done };
  };
}
