/** Shared groups that read append channels. */
import assert from "node:assert/strict";
import { durable, left, taken, takenAll } from "../../support/clients.ts";
import { type HouseOptions, overBoth, property, rules, text } from "../../support/house.ts";
import { gets, lagOf, member, sought, written } from "../../support/groups.ts";
import { until } from "../../support/wait.ts";
import { openDatabase } from "../../support/database.ts";

const CONFIG: HouseOptions = {
  snapshots: true,
  limits:
    "session_queue_bytes: 16KiB\nmax_message_size: 8KiB\nburst_bytes: 0\nmax_session_expiry: 2h",
  channels: `
log:
  type: append
fresh:
  type: append
  start: tail
brief:
  type: append
  retention_period: 10s
`,
};

rules("consumer groups", CONFIG, {
  "a group is bound by nothing but retention, and nothing is copied for it": async (
    house,
  ) => {
    await left(await member(house, "away", "$share/g/log/away", { expiry: 60 }));
    const records = Array.from({ length: 300 }, (_, i) => `${i}`.padEnd(500));
    await written(house, "log/away", ...records);
    assert.equal(house.logLength(), 0);
    using back = (await durable(house, "away")).client;
    await gets(back, ...records);
  },

  "a new group begins where each of its channels starts, and serves them in turn": async (
    house,
  ) => {
    await written(house, "log/new", "1", "2", "3", "4", "5");
    await written(house, "fresh/new", "too early");
    using client = await member(house, "new", "$share/g/+/new", { window: 1 });
    await written(house, "fresh/new", "fresh");
    const got = await takenAll(client, 6);
    const channels = got.map((each) => property(each, "saguin-channel")[0]);
    assert.deepEqual(got.map(text).filter((each) => each !== "fresh"), ["1", "2", "3", "4", "5"]);
    assert.ok(channels.slice(0, 5).includes("fresh"), `${channels}`);
  },

  "a position that cannot be stored refuses the SUBSCRIBE": async (house) => {
    using client = await house.client({ clientId: "refused" });
    house.faults.refuse("log.savePosition");
    await client.subscribe({ subscriptions: [{ filter: "$share/g/log/refused", qos: 1 }] });
    await client.expectSuback(1, [0x83]);
    house.faults.clear();
    assert.equal(house.broker.shares.get("$share/g/log/refused"), undefined);
  },

  "a member that loses its link gives its records back in order, and is not sent them again":
    async (house) => {
      await written(house, "log/back", "1", "2", "3", "4", "5");
      using first = await member(house, "first", "$share/g/log/back", { expiry: 60, window: 3 });
      for (const payload of ["1", "2", "3"]) await first.expectPublish("log/back", payload);
      using second = await member(house, "second", "$share/g/log/back", { window: 1 });
      const { packetId } = await second.expectPublish("log/back", "4");
      first.close();
      await house.away("first");
      await second.puback(packetId);
      await gets(second, "1", "2", "3", "5");
      using again = (await durable(house, "first")).client;
      await gets(again);
    },

  "a record counts as done when it is sent at QoS 0, and waits for a member before": async (
    house,
  ) => {
    for (const payload of ["1", "2"]) {
      await written(house, "log/zero", payload);
      const client = await member(house, "zero", "$share/g/log/zero", { qos: 0 });
      await gets(client, payload);
      await left(client);
    }
  },

  "a member moves its group, and an acknowledgement from before counts for nothing": async (
    house,
  ) => {
    await written(house, "log/seek", "1", "2");
    using client = await member(house, "seeker", "$share/seek/log/seek");
    await taken(client, "log/seek", "1");
    const old = await client.expectPublish("log/seek", "2");
    assert.equal(await sought(client, "0"), "1");
    await taken(client, "log/seek", "1");
    await client.expectPublish("log/seek", "2");
    await client.puback(old.packetId);
    await left(client);
    using next = await member(house, "seeker", "$share/seek/log/seek");
    await gets(next, "2");
  },

  "anybody who may join a group moves it by name, and forgets it once it is empty": async (
    house,
  ) => {
    await written(house, "log/named", "1");
    using operator = await house.client({ clientId: "operator" });
    assert.equal(await sought(operator, "0", "named"), "no-group");
    using client = await member(house, "named", "$share/named/log/named");
    await gets(client, "1");
    assert.equal(await sought(operator, "0", "named"), "1");
    await gets(client, "1");
    assert.equal(await sought(operator, "forget", "named"), "has-members");
    await left(client);
    assert.equal(await sought(operator, "forget", "$share/named/log/named"), "forgotten");
    using anew = await member(house, "named", "$share/named/log/named");
    await gets(anew, "1");
  },

  "a topic of an ordered group moves only when its member has nothing of it, and holds up no other":
    async (house) => {
      const filter = "$share/g:ordered/log/order/+";
      const topics = Array.from({ length: 8 }, (_, i) => `log/order/${i}`);
      using one = await member(house, "one", filter, { window: 8 });
      for (const topic of topics) await written(house, topic, "1");
      const held: number[] = [];
      for (const topic of topics) held.push((await one.expectPublish(topic, "1")).packetId);
      using two = await member(house, "two", filter);
      for (const topic of topics) await written(house, topic, "2");
      await gets(two);
      for (const packetId of held) await one.puback(packetId);
      await until(
        "the second values",
        () => lagOf(house, filter)!.records === 8 && lagOf(house, filter)!.inFlight === 8,
      );
      const moved = house.broker.sessions.get("two")!.outbox.window.size;
      assert.ok(moved > 0 && moved < 8);
      const own = (await takenAll(two, moved)).map(({ topic }) => topic).sort();
      // The first member acknowledges nothing more, and its window fills.
      for (let value = 3; value < 14; value++) {
        for (const topic of topics) await written(house, topic, `${value}`);
        for (const topic of own) await taken(two, topic, `${value}`);
      }
    },

  "a failed read is tried again": async (house) => {
    await written(house, "log/failing", "1");
    house.broker.channels.forEach((channel) => channel.kind === "append" && channel.tail.clear());
    house.faults.refuse("log.readFrom", "failed", 1);
    using client = await member(house, "failing", "$share/g/log/failing");
    await until("the failure", () => house.lines("cannot read a channel for a group").length > 0);
    await house.time.pass(1_000);
    await gets(client, "1");
  },
});

overBoth(
  "D9.21 what members acknowledged out of order is not handed out after a restart",
  CONFIG,
  async (house, provider) => {
    using deaf = await member(house, "a", "$share/g/log/#");
    using busy = await member(house, "b", "$share/g/log/#");
    await written(house, "log/x", "1", "2", "3", "4", "5", "6");
    await deaf.expectPublish("log/x", "1");
    await gets(busy, "2", "4", "6");
    await left(busy);
    await using killed = provider === "sqlite" ? await house.killed() : undefined;
    await house.restart();
    for (const each of killed === undefined ? [house] : [house, killed]) {
      assert.equal(lagOf(each, "$share/g/log/#")!.records, 3);
      using client = await member(each, "c", "$share/g/log/#");
      await gets(client, "1", "3", "5");
    }
  },
);

overBoth(
  "a position outlives the last member by max_session_expiry",
  CONFIG,
  async (house) => {
    await left(await member(house, "a", "$share/g/log/#"));
    await house.restart(1_800_000);
    await house.time.leap(5_000_000);
    await house.settled();
    assert.notEqual(lagOf(house, "$share/g/log/#"), undefined);
    await house.time.leap(500_000);
    await until("the group's end", () => house.broker.shares.size === 0);
    await house.restart();
    assert.equal(house.broker.shares.size, 0);
  },
);

overBoth(
  "of more than a thousand groups without a member the oldest are forgotten",
  { channels: CONFIG.channels },
  async (house) => {
    using client = await house.client({ clientId: "many" });
    const subscriptions = Array.from(
      { length: 1_002 },
      (_, i) => ({ filter: `$share/${i}/log/#`, qos: 1 }),
    );
    await client.subscribe({ subscriptions });
    await client.expect("suback");
    await left(client);
    await until("two to go", () => house.broker.shares.size === 1_000);
    assert.equal(lagOf(house, "$share/1/log/#"), undefined);
  },
  ["memory"],
);

overBoth(
  "retention that passes a group is reported, unless it took only records of others",
  CONFIG,
  async (house) => {
    for (const level of ["mine", "quiet"]) {
      await left(
        await member(house, "a", `$share/g/brief/${level}`),
      );
    }
    await house.time.pass(200);
    await house.settled();
    await written(house, "brief/mine", "1", "2");
    const { store } = house.broker.routes.channel("brief")!;
    await until("retention", () => house.time.pass(5_000).then(() => store.floor() === 3));
    await until("the position of the quiet group", async () => {
      await house.time.pass(200);
      return store.kind === "append" && (await store.position("group:g/brief/quiet"))?.offset === 3;
    });
    await house.restart();
    for (const level of ["mine", "quiet"]) {
      await written(house, `brief/${level}`, "3");
      using client = await member(house, level, `$share/g/brief/${level}`);
      await gets(client, "3");
    }
    assert.deepEqual(
      [...house.counters.positionLosses.values()].map((
        each,
      ) => [each.reader, each.kind, each.recordsMissed]),
      [["group:g/brief/mine", "group", 2]],
    );
  },
);

overBoth("D9.21 a position that the store refused is written later", CONFIG, async (house) => {
  using client = await member(house, "a", "$share/g/log/x");
  await written(house, "log/x", "1");
  await gets(client, "1");
  house.faults.refuse("log.savePosition", "failed", 1);
  for (let tries = 0; tries < 2; tries++) {
    await house.time.pass(1_000);
    await house.settled();
  }
  const store = house.providers.get("store")!.append("log");
  assert.equal((await store.position("group:g/log/x"))?.offset, store.next());
}, ["memory"]);

overBoth(
  "members have time to return after a stop that outlasted max_session_expiry",
  CONFIG,
  async (house) => {
    using client = await member(house, "a", "$share/g/fresh/x");
    await left(client);
    await written(house, "fresh/x", "kept");
    await house.restart(3 * 3_600_000);
    await house.time.pass(10_000);
    await house.settled();
    using again = await member(house, "a", "$share/g/fresh/x");
    await gets(again, "kept");
  },
  ["memory"],
);

overBoth(
  "a stored group without a position, as the first release left it, replays nothing",
  CONFIG,
  async (house) => {
    using client = await member(house, "a", "$share/g/log/x", { expiry: 600 });
    await written(house, "log/x", "done");
    await gets(client, "done");
    await house.stop();
    const database = openDatabase(house.database);
    assert.equal(
      database.prepare("DELETE FROM positions WHERE reader LIKE 'group:%'").run().changes,
      1,
    );
    database.close();
    await house.restart();
    await written(house, "log/x", "new");
    using again = (await durable(house, "a")).client;
    await gets(again, "new");
  },
  ["sqlite"],
);
