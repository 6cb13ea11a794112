/** The answers of AMQP and of the operations listener that promise stored state. */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { type AmqpClient, ConnectionEnded } from "../../amqp/support/client.ts";
import { persistent, TX_COMMIT, TX_SELECT } from "../../amqp/support/shortcuts.ts";
import type { Answer, CardSite } from "./site.ts";

const EXCHANGE_UNBIND = amqp.method(
  1,
  40,
  40,
  amqp.u16(0),
  ...["plant", "amq.fanout", ""].map(amqp.short),
  [0],
  amqp.table(),
);

/** Everything that a start has loaded, and the messages of the queue `work`. */
function stateOf({ server }: CardSite): unknown[] {
  return server.sql(
    `SELECT 'queue ' || name FROM amqp_queue UNION ALL
     SELECT 'exchange ' || name FROM amqp_exchange UNION ALL
     SELECT 'binding from ' || exchange FROM amqp_bind UNION ALL
     SELECT 'binding from ' || exchange FROM saguin_amqp_exchange_bind UNION ALL
     SELECT 'message ' || CAST(body AS TEXT) FROM amqp_msg`,
  );
}

/** Each AMQP case begins with these. */
const BEFORE = ["queue work", "exchange plant", "binding from plant", "message first"];

async function prepareAmqp(site: CardSite): Promise<AmqpClient> {
  const client = await site.amqp();
  await client.declare("work", { durable: true });
  const exchange = amqp.exchangeDeclare(1, "plant", "fanout", { durable: true });
  await client.call(exchange, "exchange.declare-ok");
  await client.call(amqp.queueBind(1, "work", "plant", ""), "bind-ok");
  await client.send(persistent("work", "first"));
  await client.declare("work", { passive: true });
  return client;
}

/** A change is written as `+queue new` or `-message first`. */
function changed(after: CardSite, changes: readonly string[]): Promise<void> {
  const of = (sign: string) => changes.filter(([first]) => first === sign).map((c) => c.slice(1));
  const expected = [...BEFORE.filter((each) => !of("-").includes(each)), ...of("+")];
  return Promise.resolve(assert.deepEqual(stateOf(after).sort(), expected.sort()));
}

async function answers(client: AmqpClient, frames: Uint8Array[], name: string): Promise<boolean> {
  await client.send(...frames);
  try {
    return (await client.next()).name === name;
  } catch (error) {
    if (error instanceof ConnectionEnded) return false;
    throw error;
  }
}

function method(
  name: string,
  frames: Uint8Array[],
  changes: string[],
  first: (client: AmqpClient) => Promise<unknown> = () => Promise.resolve(),
): Answer {
  return {
    name: `AMQP's ${name}`,
    async prepare(site) {
      const client = await prepareAmqp(site);
      await first(client);
      return {
        ask: () => answers(client, frames, name.split(" ")[0]),
        kept: (after) => changed(after, changes),
      };
    },
  };
}

function route(verb: string, path: string, body: object, changes: string[]): Answer {
  return {
    name: `the status of ${verb} /api/${path}`,
    async prepare(site) {
      await prepareAmqp(site);
      return {
        ask: async () => await site.server.status(verb, `/api/${path}`, body) < 300,
        kept: (after) => changed(after, changes),
      };
    },
  };
}

const take = (client: AmqpClient) => client.get("work");
const ACK = amqp.ack(1, 1);
const DECLARE = (noWait: boolean) => amqp.queueDeclare(1, "new", { durable: true, noWait });
const EXCHANGE_BIND = amqp.exchangeBind(1, "plant", "amq.fanout");

export const AMQP_ANSWERS: Answer[] = [
  method("queue.declare-ok", [DECLARE(false)], ["+queue new"]),
  method(
    "qos-ok after a declaration with no-wait",
    [DECLARE(true), amqp.qos(1, 1)],
    ["+queue new"],
  ),
  {
    name: "AMQP's queue.declare-ok for a queue that another client has just declared",
    async prepare(site) {
      const [first, second] = [await prepareAmqp(site), await site.amqp()];
      return {
        async ask() {
          await first.send(DECLARE(true));
          await first.openChannel(2);
          return await answers(second, [DECLARE(false)], "queue.declare-ok");
        },
        kept: (after) => changed(after, ["+queue new"]),
      };
    },
  },
  method(
    "exchange.declare-ok",
    [amqp.exchangeDeclare(1, "new", "direct", { durable: true })],
    ["+exchange new"],
  ),
  method("bind-ok", [amqp.queueBind(1, "work", "amq.direct", "a")], ["+binding from amq.direct"]),
  method("exchange.bind-ok", [EXCHANGE_BIND], ["+binding from amq.fanout"]),
  method("unbind-ok", [amqp.queueUnbind(1, "work", "plant", "")], ["-binding from plant"]),
  method(
    "exchange.unbind-ok",
    [EXCHANGE_UNBIND],
    [],
    (client) => client.call(EXCHANGE_BIND, "exchange.bind-ok"),
  ),
  method(
    "exchange.delete-ok",
    [amqp.exchangeDelete(1, "plant")],
    ["-exchange plant", "-binding from plant"],
  ),
  method(
    "queue.delete-ok",
    [amqp.queueDelete(1, "work")],
    ["-queue work", "-binding from plant", "-message first"],
  ),
  method(
    "queue.delete-ok for a queue that has just deleted itself",
    [amqp.cancel(1, "last", true), amqp.queueDelete(1, "new")],
    [],
    async (client) => {
      await client.declare("new", { durable: true, autoDelete: true });
      await client.call(amqp.consume(1, "new", { tag: "last" }), "consume-ok");
    },
  ),
  method("purge-ok", [amqp.queuePurge(1, "work")], ["-message first"]),
  method(
    "ack for a publisher",
    [persistent("work", "second")],
    ["+message second"],
    (client) => client.call(amqp.confirmSelect(1), "select-ok"),
  ),
  ...[[], [persistent("work", "second")]].map((publishes) =>
    method(
      `commit-ok of an ack and ${publishes.length} publishes`,
      [ACK, ...publishes, TX_COMMIT],
      ["-message first", ...publishes.map(() => "+message second")],
      (client) => client.call(TX_SELECT, "tx.select-ok").then(() => take(client)),
    )
  ),
  method(
    "qos-ok after a reject",
    [amqp.reject(1, 1, false), amqp.qos(1, 1)],
    ["-message first"],
    take,
  ),
  method("get-empty after an ack", [ACK, amqp.get(1, "work")], ["-message first"], take),
  method("channel.close-ok after an ack", [ACK, amqp.channelClose(1)], ["-message first"], take),
  method("close-ok after an ack", [ACK, amqp.close()], ["-message first"], take),
  {
    name: "AMQP's close-ok after the ack of a job",
    ofChannel: true,
    async prepare(site) {
      await site.publish("jobs/a", "first");
      const client = await site.amqp();
      assert.equal((await client.get("jobs")).name, "get-ok");
      return {
        ask: () => answers(client, [ACK, amqp.close()], "close-ok"),
        kept: async (after) => assert.deepEqual(await (await after.amqp()).drain("jobs"), []),
      };
    },
  },
  route("PUT", "queues/%2F/new", { durable: true }, ["+queue new"]),
  route("DELETE", "queues/%2F/work/contents", {}, ["-message first"]),
];

export const OPERATOR_ANSWERS: Answer[] = [{
  name: "the status of seek-reader",
  ofChannel: true,
  async prepare(site) {
    await site.publish("log/a", "first");
    await (await site.client("pump", "log/#")).disconnect();
    const body = { channel: "log", reader: "mqtt:pump", to: 1 };
    return {
      ask: async () => await site.server.act("seek-reader", body) === 200,
      kept: async (after) => assert.deepEqual(await after.backlog("pump", "log/a"), ["first"]),
    };
  },
}, {
  name: "the status of forget-session",
  async prepare(site) {
    await site.client("pump");
    return {
      ask: async () => await site.server.act("forget-session", { client_id: "pump" }) === 200,
      kept: async (after) => assert.ok(!(await after.connect("pump")).sessionPresent),
    };
  },
}, {
  name: "the status of the deletion of a topic's data",
  async prepare(site) {
    await site.publish("meter/a", "{}");
    return {
      ask: async () => (await site.server.request("data?topic=meter/a", "DELETE")).status === 200,
      kept: (after) =>
        Promise.resolve(assert.deepEqual(after.server.sql("SELECT 1 FROM readings"), [])),
    };
  },
}];
