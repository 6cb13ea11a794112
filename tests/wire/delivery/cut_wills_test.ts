/** Wills that a restart cut off, of devices that return under a new client id. */
import assert from "node:assert/strict";
import { durable, left, pinged, published, subscribed } from "../../support/clients.ts";
import { Guarded } from "../../support/guarded.ts";
import { type House, overBoth, text } from "../../support/house.ts";

const config = {
  channels: "log: {type: append}\nstate: {type: latest}\njobs: {type: queue}",
  broker: "session: {will_grace: 2s}",
  snapshots: true,
};
const WILL = { topic: "log/hub", payload: "offline", qos: 1, retain: true };

async function silent(house: House, clientId: string, expiry = 0, will = {}) {
  return (await durable(house, clientId, { expiry, keepAlive: 0, will: { ...WILL, ...will } }))
    .client;
}

async function online(house: House, clientId: string, expiry = 0, will = {}) {
  const client = await silent(house, clientId, expiry, will);
  await published(client, WILL.topic, "online");
  await house.settled();
  return client;
}

/** Lets every wait run out, and returns the number of published Wills. */
async function willsPublished(house: House): Promise<number> {
  await house.time.pass(5_000);
  await house.settled();
  const causes = ["start", "immediate", "delayed", "session_ended"] as const;
  return causes.reduce((sum, cause) => sum + house.counters.willsPublished.get(cause), 0);
}

for (const [kind, expiry] of [["clean", 0], ["durable", 3_600]] as const) {
  overBoth(`D19.19 a ${kind} session's Will is dropped on every kind of topic`, config, async (
    house,
  ) => {
    using clients = new DisposableStack();
    const wills = ["plain", "log", "state", "jobs"].flatMap((place) =>
      [0, 1, 2].map((qos) => ({
        topic: `${place}/${qos}`,
        qos,
        properties: { willDelay: 2 * qos },
      }))
    );
    for (const will of wills) clients.use(await silent(house, `old ${will.topic}`, expiry, will));
    await house.restart();
    for (const will of wills) {
      const client = clients.use(await silent(house, `new ${will.topic}`, expiry, will));
      const { topic, qos } = will;
      if (qos === 2) {
        await client.publish({ topic, payload: "online", qos, packetId: 1 });
        await client.expectPubrec(1);
        await client.pubrel(1);
        await client.expectPubcomp(1);
      } else await published(client, topic, "online", { qos });
      await pinged(client);
    }
    assert.equal(await willsPublished(house), 0);
    assert.equal(house.broker.sessions.get("old log/1") !== undefined, expiry > 0);
  });

  overBoth(`D19.20 a ${kind} session stands in for one of each run`, config, async (house) => {
    using clients = new DisposableStack();
    for (const ids of [["a1", "b1"], ["a2"], ["a3"]]) {
      for (const id of ids) clients.use(await silent(house, id, expiry));
      await house.restart();
    }
    using back = await online(house, "a4", expiry);
    await published(back, WILL.topic, "online again");
    assert.equal(await willsPublished(house), 1);
  });

  for (const ids of [["a1", "a2", "a3"], ["a", "a", "a"]]) {
    overBoth(`D19.20 ${kind} sessions ${ids} never stand in for a second device`, config, async (
      house,
    ) => {
      using clients = new DisposableStack();
      clients.use(await online(house, "gone", expiry));
      clients.use(await online(house, ids[0], expiry));
      for (const id of ids.slice(1)) {
        await house.restart();
        clients.use(await online(house, id, expiry));
      }
      assert.equal(await willsPublished(house), 1);
    });
  }

  overBoth(
    `D19.19 a kill after the drop leaves only the new ${kind} session's Will`,
    config,
    async (
      house,
    ) => {
      using _old = await online(house, "old", expiry);
      await using second = await house.killed();
      using _new = await online(second, "new", expiry);
      await using third = await second.killed();
      assert.equal(await willsPublished(third), 1);
    },
    ["sqlite"],
  );

  overBoth(`D19.19 a ${kind} session's Will that waits for storage is dropped`, config, async (
    house,
  ) => {
    using _old = await online(house, "old", expiry);
    await house.restart();
    house.faults.refuse("submit");
    assert.equal(await willsPublished(house), 0);
    house.faults.relent("submit");
    using _new = await online(house, "new", expiry);
    assert.equal(await willsPublished(house), 0);
  }, ["sqlite"]);
}

overBoth("D19.20 devices with equal Wills all return, in any order", config, async (house) => {
  using clients = new DisposableStack();
  for (const ids of [["a", "b1", "c1"], ["b2"], ["c3", "a"], ["b4", "a", "c4"]]) {
    await house.restart();
    for (const id of ids) clients.use(await online(house, id));
  }
  assert.equal(await willsPublished(house), 0);
});

overBoth("D19.19 another Will, another topic or a refused publish drops nothing", config, async (
  house,
) => {
  using _old = await online(house, "old");
  await house.restart();
  using otherPayload = await silent(house, "payload", 0, { payload: "dead", retain: false });
  using otherTopic = await silent(house, "topic", 0, { topic: "log/other" });
  using noWill = await house.client({ clientId: "none" });
  for (const client of [otherPayload, otherTopic, noWill]) await published(client, WILL.topic, "x");
  using same = await silent(house, "same");
  await published(same, "log/other", "x");
  const notText = { payload: new Uint8Array([0xff]), properties: { payloadFormat: 1 } };
  await same.publish({ topic: WILL.topic, qos: 1, packetId: 9, ...notText });
  await same.expectPuback(9, 0x99);
  assert.equal(await willsPublished(house), 1);
});

Deno.test("D19.19 another user's connection drops no Will", async () => {
  await using guarded = await Guarded.start(
    { users: ["ann", "bob"] },
    { ...config, provider: "sqlite" },
  );
  using _ann = await guarded.client("ann", { will: WILL });
  await guarded.broker.kill();
  await guarded.broker.startAgain();
  using bob = await guarded.client("bob", { will: WILL });
  await published(bob, WILL.topic, "online");
  await subscribed(bob, WILL.topic);
  const heard = [await bob.expectPublish(), await bob.expectPublish()];
  assert.deepEqual(heard.map(text).sort(), ["offline", "online"]);
});

/** A Will with the time of its CONNECT, as in VDA 5050. */
const timed = (time: number, more = {}) => ({ payload: `offline at ${time}`, ...more });

overBoth("D19.22 a user's only retained Will may differ, restart after restart", config, async (
  house,
) => {
  using clients = new DisposableStack();
  for (const time of [1, 2, 3]) {
    await house.restart();
    for (const [n, topic] of ["plain/hub", "log/hub", "state/hub"].entries()) {
      const id = `${topic} ${time}`;
      const client = clients.use(await silent(house, id, n % 2 * 3_600, timed(time, { topic })));
      await published(client, topic, "online");
    }
    await house.settled();
  }
  assert.equal(await willsPublished(house), 0);
});

overBoth("D19.22 a Will that is not retained must be equal", config, async (house) => {
  using _old = await online(house, "old", 0, timed(1, { retain: false }));
  await house.restart();
  using _new = await online(house, "new", 0, timed(2));
  assert.equal(await willsPublished(house), 1);
}, ["memory"]);

overBoth("D19.22 a Will with a time that waits for storage is dropped", config, async (house) => {
  using _old = await online(house, "old", 0, timed(1));
  await house.restart();
  house.faults.refuse("submit");
  assert.equal(await willsPublished(house), 0);
  house.faults.relent("submit");
  using _new = await online(house, "new", 0, timed(2));
  assert.equal(await willsPublished(house), 0);
}, ["sqlite"]);

for (
  const [how, id, time, downtimeMs, wills] of [
    ["with a new id and time", "a2", 3, 0, 2],
    ["with an equal Will", "a2", 1, 0, 1],
    ["with its client id", "a", 3, 0, 1],
    ["after the start has published its Will", "a2", 3, 120_000, 2],
  ] as const
) {
  overBoth(`D19.22 a device that returns ${how} does not stand in for another`, config, async (
    house,
  ) => {
    using _returning = await online(house, "a", 60, timed(1));
    using _gone = await online(house, "b", 0, timed(2));
    await house.restart(downtimeMs);
    using back = await online(house, id, 60, timed(time));
    await published(back, WILL.topic, "online again");
    assert.equal(await willsPublished(house), wills);
  }, ["memory"]);
}

for (const [how, cleanStart] of [["resumes", false], ["replaces", true]] as const) {
  overBoth(`D19.22 a device that ${how} its own stored session is another one`, config, async (
    house,
  ) => {
    using _gone = await online(house, "a", 0, timed(1));
    await left(await online(house, "b", 60, timed(2)));
    await house.restart();
    using back = await house.client({ clientId: "b", cleanStart, will: { ...WILL, ...timed(2) } });
    await published(back, WILL.topic, "online");
    assert.equal(await willsPublished(house), 1);
  }, ["sqlite"]);
}
