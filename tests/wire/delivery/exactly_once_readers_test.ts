/** QoS 2 deliveries from channels over stops, kills and takeovers. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  durable,
  durableOn,
  nothingMore,
  pinged,
  published,
  publishedTwice,
  subscribed,
  takenAll,
} from "../../support/clients.ts";
import { rounds } from "../../support/campaign.ts";
import { House, overBoth, property, testsWith, text } from "../../support/house.ts";
import type { ServerPacket } from "../../support/mqtt_bytes.ts";
import { Receiver } from "../../support/receiver.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";
import { seeded } from "../../support/random.ts";

const CHANNELS = `
events:
  type: append
  filter: events/#
audit:
  type: append
  filter: audit/#
values:
  type: latest
  filter: values/#
`;
const CONFIG = { channels: CHANNELS, snapshots: true };
const test = testsWith(CONFIG);

const notPubrel = ({ type }: ServerPacket) => type !== "pubrel";
const nothing = () => false;

async function write(house: House, topic: string, ...payloads: string[]): Promise<void> {
  using writer = await house.client();
  for (const payload of payloads) await publishedTwice(writer, topic, payload);
}

async function reader(house: House, ...filters: string[]): Promise<WireClient> {
  const { client } = await durable(house, "reader");
  for (const filter of filters) await subscribed(client, filter, 2);
  return client;
}

async function seek(client: WireClient, payload: string): Promise<void> {
  await client.publish({ topic: "$saguin/consumer/events/seek", payload, qos: 0 });
  await client.expectPublish("$saguin/consumer/events/seek/reply");
}

/** Runs `check` after a stop and, on a database, after a kill too. Each run has the receiver's present state. */
async function afterRestart(
  house: House,
  provider: string,
  before: Receiver,
  check: (next: House, receiver: Receiver) => Promise<void>,
): Promise<void> {
  if (provider === "sqlite") {
    await using killed = await house.killed();
    const copy = new Receiver();
    copy.got.push(...before.got);
    for (const packetId of before.held) copy.held.add(packetId);
    await check(killed, copy);
  }
  await house.restart();
  await check(house, before);
}

test(
  "D11.22 a record whose PUBREL was sent is not published again after a restart",
  async (house, provider) => {
    using client = await reader(house, "events/#");
    await write(house, "events/x", "1", "2", "3");
    const before = new Receiver();
    await before.read(client, 6, notPubrel);
    await afterRestart(house, provider, before, async (next, receiver) => {
      await write(next, "events/x", "4");
      using again = await reader(next);
      for (let i = 0; i < 3; i++) {
        await receiver.read(again, 1, ({ type }) => (assert.equal(type, "pubrel"), true));
      }
      await receiver.readUntil(again, "events/x 4");
      await nothingMore(again);
      assert.deepEqual(receiver.of("events/x"), ["1", "2", "3", "4"]);
    });
  },
);

test(
  "D11.22 an unanswered QoS 2 record comes again as it was, with DUP and its identifier",
  async (house, provider) => {
    const { client } = await durable(house, "reader");
    await client.subscribe({
      subscriptions: [{ filter: "+/x", qos: 2 }],
      properties: { subscriptionIdentifiers: [7] },
    });
    await client.expectSuback(1, [2]);
    await write(house, "events/x", "1");
    const first = await client.expectPublish("events/x", "1");
    assert.deepEqual(property(first, "saguin-channel"), ["events"]);
    await afterRestart(house, provider, new Receiver(), async (next) => {
      using again = await reader(next);
      assert.deepEqual(await again.expectPublish("events/x", "1"), { ...first, dup: true });
      await nothingMore(again);
    });
    client.close();
  },
);

test(
  "D11.22 channels and ordinary topics do not take each other's identifiers after a restart",
  async (house, provider) => {
    using client = await reader(house, "events/#", "audit/#", "plain/#");
    await write(house, "events/x", "1", "2");
    await write(house, "audit/x", "1", "2");
    const before = new Receiver();
    await before.read(client, 4, nothing);
    await afterRestart(house, provider, before, async (next, receiver) => {
      await write(next, "plain/x", "1", "2", "3", "4");
      using again = await reader(next);
      await receiver.readUntil(again, "plain/x 4");
      await nothingMore(again);
      assert.deepEqual(
        ["events/x", "audit/x", "plain/x"].map((topic) => receiver.of(topic).join("")),
        ["12", "12", "1234"],
      );
    });
  },
);

test("D11.22 a window of QoS 1 and QoS 2 records comes again in order", async (house, provider) => {
  using client = await reader(house, "events/#");
  using writer = await house.client();
  for (const n of [1, 2, 3, 4, 5]) {
    await (n % 2 ? published : publishedTwice)(
      writer,
      "events/x",
      `${n}`,
    );
  }
  for (const n of [1, 2, 3, 4, 5]) await client.expectPublish("events/x", `${n}`);
  await afterRestart(house, provider, new Receiver(), async (next) => {
    using again = await reader(next);
    assert.deepEqual((await takenAll(again, 5)).map(text), ["1", "2", "3", "4", "5"]);
    await nothingMore(again);
  });
});

test("nothing overtakes a QoS 2 delivery that waits for its row", async (house) => {
  using client = await reader(house, "events/#", "values/#");
  using writer = await house.client();
  for (const topic of ["events/x", "values/x"]) {
    const gate = house.faults.hold("sessions.change");
    await publishedTwice(writer, topic, "1");
    await published(writer, topic, "2");
    await published(writer, topic, "3", { qos: 0 });
    await pinged(writer);
    await pinged(client);
    gate.open();
    assert.deepEqual((await takenAll(client, 3)).map(text), ["1", "2", "3"]);
  }
});

overBoth(
  "a completed QoS 2 record keeps its row until the position is stored",
  CONFIG,
  async (house) => {
    using client = await reader(house, "events/#");
    await write(house, "events/x", "1", "2");
    const receiver = new Receiver();
    await receiver.readUntil(client, "events/x 2");
    await pinged(client);
    const gate = house.faults.hold("events.savePosition");
    await house.time.pass(200);
    await house.settled();
    await using killed = await house.killed();
    gate.open();
    await write(killed, "events/x", "3");
    using again = await reader(killed);
    await receiver.readUntil(again, "events/x 3");
    assert.deepEqual(receiver.of("events/x"), ["1", "2", "3"]);
    await until("the rows to go", () => house.rows("SELECT * FROM session_inflight").length === 0);
  },
  ["sqlite"],
);

test("a reader at QoS 1 stores no in-flight rows", async (house) => {
  const client = await durableOn(house, "reader", "events/#");
  await subscribed(client, "values/#", 1);
  await write(house, "events/x", "1", "2");
  await write(house, "values/x", "3");
  await takenAll(client, 3);
  await pinged(client);
  await house.time.pass(200);
  await house.settled();
  assert.equal(house.faults.calls.get("sessions.change"), undefined);
  client.close();
});

test(
  "D13.20 the QoS 2 exchanges of a latest channel go on after a restart",
  async (house, provider) => {
    using client = await reader(house, "values/#");
    const before = new Receiver();
    await write(house, "values/released", "1");
    await before.read(client, 2, notPubrel);
    await write(house, "values/unanswered", "1");
    await write(house, "values/replaced", "1");
    await before.read(client, 2, nothing);
    await afterRestart(house, provider, before, async (next, receiver) => {
      await write(next, "values/a", "1");
      await write(next, "values/b", "1");
      await write(next, "values/replaced", "2");
      using again = await reader(next);
      await receiver.readUntil(again, "values/a 1", "values/b 1", "values/replaced 2");
      await nothingMore(again);
      assert.deepEqual(
        receiver.got.toSorted(),
        ["a 1", "b 1", "released 1", "replaced 1", "replaced 2", "unanswered 1"].map((each) =>
          `values/${each}`
        ),
      );
    });
  },
);

test("a retained message at QoS 2 arrives once over a restart", async (house, provider) => {
  using writer = await house.client();
  await publishedTwice(writer, "plain/x", "1", { retain: true });
  using client = await reader(house, "plain/#");
  const before = new Receiver();
  await before.read(client, 1, nothing);
  await afterRestart(house, provider, before, async (next, receiver) => {
    await write(next, "plain/x", "2");
    using again = await reader(next);
    await receiver.readUntil(again, "plain/x 2");
    assert.deepEqual(receiver.of("plain/x"), ["1", "2"]);
  });
});

test(
  "D11.24 after a seek, PUBREL ends the older QoS 2 exchanges and the replay is whole",
  async (house, provider) => {
    const { client } = await durable(house, "reader", { properties: { receiveMaximum: 2 } });
    await subscribed(client, "events/#", 2);
    await write(house, "events/x", "1", "2", "3");
    const before = new Receiver();
    await before.read(client, 2, nothing);
    await seek(client, "0");
    await afterRestart(house, provider, before, async (next, receiver) => {
      using again = await reader(next);
      await receiver.readUntil(again, "events/x 3");
      assert.deepEqual(receiver.of("events/x"), ["1", "2", "1", "2", "3"]);
    });
    client.close();
  },
);

test("D11.24 a takeover after a seek frees the identifiers of the older exchanges", async (house) => {
  using client = await reader(house, "events/#");
  await write(house, "events/x", "1", "2");
  const receiver = new Receiver();
  await receiver.read(client, 2, nothing);
  await seek(client, "-1");
  using again = await reader(house);
  await receiver.readUntil(again);
  await nothingMore(again);
});

test("D11.24 PUBREL ends an exchange whose channel is gone after a restart", async (house) => {
  using client = await reader(house, "events/#");
  await write(house, "events/x", "1");
  const receiver = new Receiver();
  await receiver.read(client, 1, nothing);
  house.change({ channels: CHANNELS.replace("events:", "renamed:") });
  await house.restart();
  await write(house, "events/x", "2");
  using again = await reader(house);
  await receiver.readUntil(again, "events/x 2");
  assert.deepEqual(receiver.of("events/x"), ["1", "2"]);
});

test("a reader whose unanswered QoS 2 record was removed is released from it, and goes on", async (house) => {
  using client = await reader(house, "events/#");
  await write(house, "events/x", "1", "2");
  const receiver = new Receiver();
  await receiver.read(client, 2, nothing);
  await [...house.providers.values()][0].append("events").removeMany([1]);
  await house.restart();
  await write(house, "events/x", "3");
  using again = await reader(house);
  await receiver.readUntil(again, "events/x 3");
  await nothingMore(again);
  assert.deepEqual(receiver.of("events/x"), ["1", "2", "3"]);
});

const TOPICS = ["events/x", "audit/x", "plain/x"];

const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      publish: fc.constantFrom(...TOPICS),
      qos: fc.constantFrom(1, 2, 2),
      count: fc.integer({ min: 1, max: 3 }),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ answers: fc.array(fc.boolean(), { minLength: 1, maxLength: 8 }) }),
  },
  { weight: 1, arbitrary: fc.record({ pass: fc.constant(200) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      fault: fc.constantFrom("kill", "kill", "stop", "takeover"),
      receiveMaximum: fc.integer({ min: 1, max: 8 }),
    }),
  },
);

/** Takes what the broker has sent, one packet for each of `answers` at most. */
async function readSome(house: House, client: WireClient, receiver: Receiver, answers: boolean[]) {
  await house.settled();
  await client.pingreq();
  const left = [...answers];
  for (let packet; (packet = await client.next()).type !== "pingresp";) {
    await receiver.take(client, packet, left.shift() ?? true);
  }
}

Deno.test("D11.22 QoS 2 arrives once and in order, whatever is lost in kills, stops and takeovers", async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 15, maxLength: 30 }), async (steps) => {
      let house = await House.open({ channels: CHANNELS, provider: "sqlite" });
      let client = await reader(house, ...TOPICS);
      const receiver = new Receiver();
      const sent = new Map(TOPICS.map((topic) => [topic, [] as string[]]));
      const publish = async (topic: string, qos: number, count: number) => {
        using writer = await house.client();
        for (let i = 0; i < count; i++) {
          const payload = `q${qos}-${sent.get(topic)!.length}`;
          sent.get(topic)!.push(payload);
          await (qos === 2 ? publishedTwice : published)(writer, topic, payload);
        }
      };
      const reconnect = async (receiveMaximum: number) => {
        using _old = client;
        const resumed = await durable(house, "reader", { properties: { receiveMaximum } });
        client = resumed.client;
        assert.equal(resumed.present, true);
      };
      try {
        for (const each of steps) {
          if ("publish" in each) await publish(each.publish, each.qos, each.count);
          else if ("answers" in each) await readSome(house, client, receiver, each.answers);
          else if ("pass" in each) await house.time.pass(each.pass);
          else {
            if (each.fault === "stop") await house.restart();
            if (each.fault === "kill") {
              await using old = house;
              house = await old.killed();
              client.close();
            }
            await reconnect(each.receiveMaximum);
          }
        }
        await reconnect(20);
        for (const topic of TOPICS) await publish(topic, 2, 1);
        await receiver.readUntil(
          client,
          ...TOPICS.map((topic) => `${topic} ${sent.get(topic)!.at(-1)}`),
        );
        const atQos2 = (payloads: string[]) => payloads.filter((each) => each.startsWith("q2"));
        for (const [topic, payloads] of sent) {
          assert.deepEqual(atQos2(receiver.of(topic)), atQos2(payloads), topic);
          assert.deepEqual([...new Set(receiver.of(topic))], payloads, topic);
        }
      } finally {
        client.close();
        await house[Symbol.asyncDispose]();
      }
    }),
    { seed: seeded("QoS 2 readers").seed | 0, numRuns: rounds(5, 12), endOnFailure: true },
  );
});
