/**
 * The clients of a busy site, which note every answer that promises stored state. They know the
 * broker only by its ports and its tables, so real and imitated power cuts share them.
 *
 * The broker needs the `append` channel `log`, and a table `readings` for `meter/#` with a column `n`.
 */
import assert from "node:assert/strict";
import * as amqp from "../../amqp/support/amqp_bytes.ts";
import { AmqpClient } from "../../amqp/support/client.ts";
import { persistent } from "../../amqp/support/shortcuts.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { sleep, until } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import { DURABLE, readToEnd, subscribes } from "./site.ts";

/** Devices are silent for long enough that their publishes may wait for a shared commit. */
const PAUSE_MS = 600;
const DEVICES_OF_A_KIND = 8;
/** Each device has had so many answers before the cut. */
const ROUNDS = 3;

export interface Reached {
  readonly port: number;
  readonly amqpPort: number;
  /** Returns the first column of the rows. */
  sql(statement: string): unknown[];
}

class Clients implements Disposable {
  readonly #open = new DisposableStack();

  constructor(readonly broker: Reached) {}

  async mqtt(clientId = "", options: ConnectOptions = {}): Promise<WireClient> {
    return this.#open.use(await WireClient.connected(this.broker.port, { clientId, ...options }));
  }

  async amqp(): Promise<AmqpClient> {
    return this.#open.use(await AmqpClient.connected(this.broker.amqpPort));
  }

  async publish(topic: string, payload: string): Promise<void> {
    using client = await WireClient.connected(this.broker.port);
    await client.publish({ topic, payload, qos: 1 });
    assert.ok((await client.expect("puback")).reasonCode < 0x80);
  }

  [Symbol.dispose](): void {
    this.#open.dispose();
  }
}

/** One kind of state. Each piece of it has a number of its own. */
interface Kind {
  readonly devices: number;
  /** Connects a device, and returns the function that resolves when number `n` is acknowledged. */
  device(clients: Clients): Promise<(n: number) => Promise<unknown>>;
  /** Returns the numbers that a later broker has. It may have more than `promised`. */
  found(clients: Clients, promised: readonly number[]): Promise<number[]>;
}

const payloadOf = (n: number) => JSON.stringify({ n });
const numbersOf = (payloads: unknown[]) => payloads.map((text) => JSON.parse(text as string).n);

/** A QoS 0 message goes ahead of each promised one, to the same place. */
function message(prefix: string, found: Kind["found"], { qos = 1, retain = false } = {}): Kind {
  return {
    devices: DEVICES_OF_A_KIND,
    found,
    async device(clients) {
      const client = await clients.mqtt();
      return async (n) => {
        await client.publish({ topic: `${prefix}/-${n}`, payload: payloadOf(-n), qos: 0, retain });
        await client.publish({ topic: `${prefix}/${n}`, payload: payloadOf(n), qos, retain });
        if (qos === 1) return assert.ok((await client.expect("puback")).reasonCode < 0x80);
        await client.expectPubrec(1);
        await client.pubrel(1);
        await client.expectPubcomp(1);
      };
    },
  };
}

/** Each of these has a durable session of its name, which subscribes to the topics below that name. */
const READERS = ["away", "silent", "exact"];

const backlogOf = (reader: string): Kind["found"] => async (clients) => {
  const client = await clients.mqtt(reader, DURABLE);
  const [, payloads] = await Promise.all([
    clients.publish(`${reader}/end`, "end"),
    readToEnd(client),
  ]);
  return numbersOf(payloads);
};

function recordsOf({ broker }: Clients): number[] {
  return numbersOf(broker.sql("SELECT CAST(payload AS TEXT) FROM records WHERE channel = 'log'"));
}

async function retained(clients: Clients): Promise<number[]> {
  const client = await clients.mqtt();
  assert.ok(await subscribes(client, "state/#"));
  const [, payloads] = await Promise.all([clients.publish("state/end", "end"), readToEnd(client)]);
  return numbersOf(payloads);
}

/** Each number is a new client, which stays connected. */
function newcomer(
  ask: (clients: Clients, n: number) => Promise<unknown>,
  found: Kind["found"],
): Kind {
  return { devices: 1, found, device: (clients) => Promise.resolve((n) => ask(clients, n)) };
}

function will(n: number) {
  return { will: { topic: "log/will", payload: payloadOf(n), qos: 1 } };
}

/** A Will that the broker has is published when its client has not come back after the start. */
const publishedWills: Kind["found"] = async (clients) => {
  const waiting = "SELECT 1 FROM sessions WHERE will IS NOT NULL";
  await until("the Wills to be published", () => clients.broker.sql(waiting).length === 0);
  return recordsOf(clients);
};

const presentSessions: Kind["found"] = async (clients, promised) => {
  const found = [];
  for (const n of promised) {
    using client = await WireClient.open(clients.broker.port);
    await client.connect({ clientId: `device-${n}`, ...DURABLE });
    if ((await client.expectConnack()).sessionPresent) found.push(n);
  }
  return found;
};

function subscriptions({ broker }: Clients): Promise<number[]> {
  const filters = broker.sql("SELECT filter FROM saguin_subscriptions") as string[];
  return Promise.resolve(filters.map((filter) => Number(filter.replace("command/", ""))));
}

const KINDS: Record<string, Kind> = {
  "a channel's record": message("log", (clients) => Promise.resolve(recordsOf(clients))),
  "a table's row": message(
    "meter",
    ({ broker }) => Promise.resolve(broker.sql("SELECT n FROM readings") as number[]),
  ),
  "a retained message": message("state", retained, { retain: true }),
  "a message for an absent subscriber": message("away", backlogOf("away")),
  "a message that its subscriber has not acknowledged": message("silent", backlogOf("silent")),
  "a QoS 2 message": { ...message("exact", backlogOf("exact"), { qos: 2 }), devices: 1 },
  "an AMQP message": {
    devices: 1,
    found: async (clients) => numbersOf(await (await clients.amqp()).drain("work")),
    async device(clients) {
      const client = await clients.amqp();
      await client.declare("work", { durable: true });
      await client.call(amqp.confirmSelect(1), "select-ok");
      return (n) => client.call(persistent("work", payloadOf(n)), "ack");
    },
  },
  "a session": newcomer((clients, n) => clients.mqtt(`device-${n}`, DURABLE), presentSessions),
  "a subscription": newcomer(async (clients, n) => {
    assert.ok(await subscribes(await clients.mqtt(`device-${n}`, DURABLE), `command/${n}`));
  }, subscriptions),
  "a clean session's Will": newcomer(
    (clients, n) => clients.mqtt(`device-${n}`, will(n)),
    publishedWills,
  ),
  "a returning session's Will": newcomer(async (clients, n) => {
    await (await clients.mqtt(`device-${n}`, DURABLE)).disconnect();
    await clients.mqtt(`device-${n}`, { ...DURABLE, ...will(n) });
  }, publishedWills),
};

export const PROMISED_STATE = Object.keys(KINDS);

/** The numbers that were acknowledged, by the name of their kind. */
export type Promised = ReadonlyMap<string, readonly number[]>;

/**
 * Keeps a broker busy, and calls `cut` in the turn in which an answer for the kind `last` arrives.
 * Another client's flush would soon hide that this answer has left too early.
 */
export async function busyUntilCut(
  broker: Reached,
  last: string,
  cut: () => void,
): Promise<Promised> {
  using clients = new Clients(broker);
  for (const name of READERS) {
    const reader = await clients.mqtt(name, DURABLE);
    assert.ok(await subscribes(reader, `${name}/#`));
    if (name !== "silent") await reader.disconnect();
  }
  const panel = await clients.mqtt();
  for (const filter of ["meter/#", "state/#", "away/#"]) {
    assert.ok(await subscribes(panel, filter, 0));
  }
  const promised = new Map(PROMISED_STATE.map((name): [string, number[]] => [name, []]));
  const isWarm = () =>
    PROMISED_STATE.every((name) => promised.get(name)!.length >= ROUNDS * KINDS[name].devices);
  const devices = await Promise.all(
    Object.entries(KINDS).flatMap(([name, kind]) =>
      Array.from({ length: kind.devices }, async () => ({ name, ask: await kind.device(clients) }))
    ),
  );
  const ended = Promise.withResolvers<void>();
  let isOver = false;
  let count = 0;
  const loads = devices.map(async ({ name, ask }, i) => {
    // The devices of each kind are spread over the pause.
    await sleep(i * 97 % PAUSE_MS);
    while (!isOver) {
      const n = ++count;
      await ask(n);
      if (isOver) return;
      promised.get(name)!.push(n);
      if (name === last && isWarm()) {
        isOver = true;
        cut();
        return ended.resolve();
      }
      await sleep(PAUSE_MS);
    }
  });
  try {
    // After the cut the devices lose their connections, and what they then wait for is not promised.
    await Promise.race([ended.promise, Promise.all(loads)]);
  } finally {
    isOver = true;
  }
  return promised;
}

/** Fails unless a broker that has started after the cut has all that was promised. */
export async function assertKept(broker: Reached, promised: Promised): Promise<void> {
  using clients = new Clients(broker);
  const lost = [];
  for (const [name, numbers] of promised) {
    const found = await KINDS[name].found(clients, numbers);
    lost.push(...numbers.filter((n) => !found.includes(n)).map((n) => `${name}, number ${n}`));
  }
  assert.deepEqual(lost, []);
}
