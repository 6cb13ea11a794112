/** The moments of the race between retained and live delivery, one at a time. */
import assert from "node:assert/strict";
import {
  durable,
  nothingMore,
  published,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { overBoth, rules } from "../../support/house.ts";

const AT_ONCE = { qos: 0, retain: true };

rules(
  "retained and live",
  {},
  {
    "D17.13 a value whose write is under way is retained for a subscription that comes after it":
      async (house) => {
        using writer = await house.client({ clientId: "a writer" });
        using reader = await house.client({ clientId: "a reader" });
        const gate = house.faults.hold("submit");
        await published(writer, "a/x", "before", AT_ONCE);
        await nothingMore(writer);
        await subscribed(reader, "a/#");
        await published(reader, "a/x", "after", { qos: 0 });
        await nothingMore(reader);
        gate.open();
        assert.equal((await taken(reader, "a/x", "before")).retain, true);
        assert.equal((await taken(reader, "a/x", "after")).retain, false);
        await nothingMore(reader);
      },

    "D17.13 a session that leaves before its retained values gets them before newer messages":
      async (
        house,
      ) => {
        using writer = await house.client({ clientId: "d writer" });
        const { client: leaver } = await durable(house, "d", { properties: { receiveMaximum: 1 } });
        for (const topic of ["d/a/1", "d/b/1"]) {
          await published(writer, topic, "old", { retain: true });
        }
        await subscribed(leaver, "d/first");
        for (const value of ["1", "2"]) await published(writer, "d/first", value);
        // The window stays full, so the retained values must wait until the client has left.
        await leaver.expectPublish("d/first");
        const filters = ["d/none", "d/a/#", "d/nothing", "d/+/1"];
        await leaver.subscribe({ subscriptions: filters.map((filter) => ({ filter, qos: 1 })) });
        await leaver.expect("suback");
        await leaver.disconnect();
        await published(writer, "d/a/1", "new");
        using reader = (await durable(house, "d")).client;
        for (const value of ["1", "2"]) await taken(reader, "d/first", value);
        for (const topic of ["d/a/1", "d/b/1"]) await taken(reader, topic, "old");
        await taken(reader, "d/a/1", "new");
        await nothingMore(reader);
      },

    "D17.13 a client that unsubscribes and subscribes between two writes ends on the second":
      async (
        house,
      ) => {
        using writer = await house.client({ clientId: "b writer" });
        using reader = await readerOn(house, "b reader", "b/#");
        const gate = house.faults.hold("submit");
        await published(writer, "b/x", "1", AT_ONCE);
        await taken(reader, "b/x", "1");
        await reader.unsubscribe({ filters: ["b/#"] });
        await reader.expectUnsuback(1);
        await published(writer, "b/x", "2", AT_ONCE);
        await nothingMore(writer);
        await subscribed(reader, "b/#");
        gate.open();
        await taken(reader, "b/x", "2");
        await nothingMore(reader);
      },

    "D17.13 a retained publish at QoS 0 does not overtake one that waits in the log": async (
      house,
    ) => {
      using writer = await house.client({ clientId: "c writer" });
      using reader = (await durable(house, "c", { properties: { receiveMaximum: 1 } })).client;
      await subscribed(reader, "c/#");
      for (const value of ["1", "2"]) await published(writer, "c/x", value, { retain: true });
      await published(writer, "c/x", "3", AT_ONCE);
      await published(writer, "c/x", "4", { retain: true });
      for (const value of ["1", "2", "3", "4"]) await taken(reader, "c/x", value);
    },
  },
);

overBoth(
  "D17.13 a retained value goes again before the newer message after a restart",
  { snapshots: true },
  async (house) => {
    using writer = await house.client({ clientId: "writer" });
    using reader = (await durable(house, "reader", { properties: { receiveMaximum: 2 } })).client;
    await published(writer, "x", "old", { retain: true });
    await subscribed(reader, "y");
    for (const value of ["1", "2", "3"]) await published(writer, "y", value);
    const full = [await reader.expectPublish("y"), await reader.expectPublish("y")];
    await subscribed(reader, "x");
    await published(writer, "x", "new");
    for (const { packetId } of full) await reader.puback(packetId);
    await taken(reader, "y", "3");
    await reader.expectPublish("x", "old");
    await reader.expectPublish("x", "new");
    await house.restart();
    using again = (await durable(house, "reader")).client;
    await taken(again, "x", "old");
    await taken(again, "x", "new");
  },
);

overBoth(
  "under publish_commit_interval a QoS 0 broadcast reaches subscribers before its commit",
  { providerKeys: "publish_commit_interval: 1s\npublish_commit_max_records: 1000" },
  async (house) => {
    using writer = await house.client({ clientId: "switch" });
    using lamp = await readerOn(house, "lamp", "light");
    let hurried = 0;
    const provider = house.providers.get("store")!;
    const { hurry } = provider;
    Object.assign(provider, {
      hurry: () => {
        hurried++;
        hurry!();
      },
    });
    const gate = house.faults.hold("submit");
    await published(writer, "light", "on", AT_ONCE);
    await published(writer, "light", "pressed", { qos: 0 });
    await taken(lamp, "light", "on");
    await taken(lamp, "light", "pressed");
    using dashboard = await house.client({ clientId: "dashboard" });
    assert.equal(hurried, 0, "a switch costs no commit of its own");
    await subscribed(dashboard, "light");
    assert.equal(hurried, 1, "a subscription does not wait for the interval");
    gate.open();
    assert.equal((await taken(dashboard, "light", "on")).retain, true);
    await nothingMore(lamp);
  },
  ["sqlite"],
);
