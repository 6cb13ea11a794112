/** What reaches the subscribers of ordinary topics while a commit or a flush is held up. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { openDatabase } from "../../support/database.ts";
import { until } from "../../support/wait.ts";
import { expectNothing, holdCommits, siteWithAbsentSession } from "./ahead.ts";
import { CardSite, DURABLE, readToEnd } from "./site.ts";

const TEXT = new TextDecoder();

async function stall(site: CardSite): Promise<void> {
  await site.flush();
  site.card.stall();
}

const LAMPS = { "a clean session": {}, "a durable session": DURABLE };

const BEFORE = {
  "on the same topic": { topic: "hall/lamp" },
  "that is retained on the same topic": { topic: "hall/lamp", retain: true },
  "that is retained": { topic: "state/door", retain: true },
  "for an absent session": { topic: "hall/door" },
  "into a table": { topic: "meter/power" },
  "into a channel": { topic: "log/door" },
  "that is a job": { topic: "jobs/print" },
};

for (const [kind, options] of Object.entries(LAMPS)) {
  for (const whose of ["its own", "another's"]) {
    Deno.test(`X42 in a stalled flush, a command reaches ${kind} behind ${whose} QoS 1 messages`, async () => {
      await using site = await siteWithAbsentSession();
      const lamp = await site.client("lamp", "hall/lamp", 1, options);
      const button = await site.client("button", undefined, 0, {});
      const sender = whose === "its own" ? button : await site.client("other", undefined, 0, {});
      await stall(site);
      let packetId = 0;
      for (const [name, before] of Object.entries(BEFORE)) {
        for (const retain of [false, true]) {
          await sender.publish({ ...before, payload: '{"n":1}', qos: 1, packetId: ++packetId });
          if (before.topic === "hall/lamp") {
            await lamp.puback((await lamp.expectPublish("hall/lamp", '{"n":1}')).packetId);
          } else await expectNothing(sender);
          await button.publish({ topic: "hall/lamp", payload: name, retain });
          await lamp.expectPublish("hall/lamp", name);
        }
      }
      await expectNothing(sender);
      site.card.resume();
      for (let id = 1; id <= packetId; id++) await sender.expectPuback(id);
      await expectNothing(lamp);
    });
  }

  for (const acknowledge of [undefined, "committed"]) {
    Deno.test(`X42 ${kind} gets a QoS 1 message before its commit, with ${acknowledge ?? "the default"}`, async () => {
      await using site = await siteWithAbsentSession({ acknowledge });
      const lamp = await site.client("lamp", "hall/lamp", 1, options);
      const button = await site.client("button", undefined, 0, {});
      {
        using _hold = holdCommits(site);
        await button.publish({ topic: "hall/lamp", payload: "on", qos: 1, retain: true });
        await button.publish({ topic: "hall/lamp", payload: "off", qos: 1, packetId: 2 });
        await lamp.puback((await lamp.expectPublish("hall/lamp", "on")).packetId);
        await lamp.expectPublish("hall/lamp", "off");
        await expectNothing(button);
      }
      await button.expectPuback(1);
      await button.expectPuback(2);
      await expectNothing(lamp);
    });
  }
}

Deno.test("X42 a new subscription gets a retained message whose flush stalls, and delays no later one", async () => {
  await using site = await CardSite.start();
  const lamp = await site.client("lamp", "hall/lamp", 0, {});
  const door = await site.client("door", undefined, 0, {});
  await stall(site);
  await door.publish({ topic: "state/door", payload: "open", qos: 1, retain: true });
  await expectNothing(door);
  const screen = await site.client("screen", "state/#", 0, {});
  assert.ok((await screen.expectPublish("state/door", "open")).retain);
  await door.publish({ topic: "hall/lamp", payload: "on", retain: true });
  await lamp.expectPublish("hall/lamp", "on");
});

Deno.test("X42 a QoS 2 message waits for its flush, and holds up no other topic's retained message", async () => {
  await using site = await CardSite.start();
  const lamp = await site.client("lamp", "hall/#", 0, {});
  const till = await site.client("till", undefined, 0, {});
  const button = await site.client("button", undefined, 0, {});
  await till.publish({ topic: "hall/sale", payload: "once", qos: 2, retain: true });
  await till.expectPubrec(1);
  await stall(site);
  const { flushes } = site.card;
  await till.pubrel(1);
  await until("the release's commit", () => site.card.flushes > flushes);
  await button.publish({ topic: "hall/lamp", payload: "on", retain: true });
  await lamp.expectPublish("hall/lamp", "on");
  await button.publish({ topic: "hall/sale", payload: "newer", retain: true });
  await expectNothing(button);
  await expectNothing(lamp);
  site.card.resume();
  await lamp.expectPublish("hall/sale", "once");
  await lamp.expectPublish("hall/sale", "newer");
});

Deno.test("X42 a QoS 0 message does not pass its publisher's QoS 2 message at a durable session", async () => {
  await using site = await CardSite.start();
  const lamp = await site.client("lamp", "hall/#");
  const button = await site.client("button", undefined, 0, {});
  await button.publish({ topic: "hall/lamp", payload: "on", qos: 2 });
  await button.expectPubrec(1);
  await stall(site);
  await button.pubrel(1);
  await button.publish({ topic: "hall/lamp", payload: "off" });
  await expectNothing(button);
  site.card.resume();
  for (const payload of ["on", "off"]) await lamp.expectPublish("hall/lamp", payload);
});

for (const retain of [false, true]) {
  Deno.test(`X42 a Will ${retain ? "that is retained " : ""}waits for its commit, and not for its flush`, async () => {
    await using site = await siteWithAbsentSession();
    const screen = await site.client("screen", "hall/#", 0, {});
    const will = { topic: "hall/door", payload: "offline", qos: 1, retain };
    const door = await site.client("door", undefined, 0, { will });
    await stall(site);
    {
      using _hold = holdCommits(site);
      door.close();
      const provider = site.broker.providers.get("store");
      await until("the Will's write", () => provider.statistics().waitingEntries > 0);
      await expectNothing(screen);
    }
    await screen.expectPublish("hall/door", "offline");
  });
}

Deno.test("X42 a session that returns before a commit gets that topic's messages in order", async () => {
  await using site = await CardSite.start();
  await (await site.client("lamp", "hall/#")).disconnect();
  const button = await site.client("button", undefined, 0, {});
  using hold = holdCommits(site);
  await button.publish({ topic: "hall/lamp", payload: "on", qos: 1 });
  await expectNothing(button);
  const lamp = await site.client("lamp");
  await button.publish({ topic: "hall/lamp", payload: "dim" });
  await button.publish({ topic: "hall/lamp", payload: "off", retain: true });
  await button.publish({ topic: "hall/lamp", payload: "on again", qos: 1, packetId: 2 });
  await expectNothing(button);
  hold[Symbol.dispose]();
  for (const payload of ["on", "dim", "off", "on again"]) {
    await lamp.expectPublish("hall/lamp", payload);
  }
});

Deno.test("X42 a repeated SUBSCRIBE brings no retained value ahead of older ones that are being stored", async () => {
  await using site = await CardSite.start();
  await (await site.client("lamp", "hall/#")).disconnect();
  const button = await site.client("button", undefined, 0, {});
  using hold = holdCommits(site);
  for (const packetId of [1, 2]) {
    const payload = `${packetId}`;
    await button.publish({ topic: "hall/lamp", payload, qos: 1, retain: true, packetId });
  }
  await expectNothing(button);
  const lamp = await site.client("lamp", "hall/#");
  hold[Symbol.dispose]();
  await button.publish({ topic: "hall/lamp", payload: "end", qos: 1, packetId: 3 });
  assert.deepEqual(await readToEnd(lamp), ["1", "2"]);
});

Deno.test("X42 messages that waited for a QoS 2 flush keep their order among those of others", async () => {
  await using site = await CardSite.start();
  const properties = { ...DURABLE.properties, receiveMaximum: 1 };
  const lamp = await site.client("lamp", "hall/#", 1, { ...DURABLE, properties });
  const button = await site.client("button", undefined, 0, {});
  const door = await site.client("door", undefined, 0, {});
  await door.publish({ topic: "hall/door", payload: "open", qos: 1 });
  const { packetId } = await lamp.expectPublish("hall/door");
  site.server.time.passAtOnce(1_000);
  await door.expectPuback(1);
  await button.publish({ topic: "hall/lamp", payload: "1", qos: 2, retain: true });
  await button.expectPubrec(1);
  await stall(site);
  await button.pubrel(1);
  await button.publish({ topic: "hall/lamp", payload: "2", retain: true });
  await button.publish({ topic: "hall/lamp", payload: "3", qos: 1, retain: true, packetId: 2 });
  await expectNothing(button);
  await door.publish({ topic: "hall/door", payload: "end", qos: 1 });
  const logged = "SELECT count(*) FROM records WHERE topic LIKE 'hall/%'";
  await until("their commit", () => site.server.sql(logged)[0] === 4);
  await expectNothing(door);
  site.card.resume();
  await door.expectPuback(1);
  await lamp.puback(packetId);
  assert.deepEqual(await readToEnd(lamp), ["1", "2", "3"]);
});

Deno.test("X42 a new subscriber gets no waiting value that a committed one has replaced", async () => {
  await using site = await CardSite.start();
  site.server.configure({ broker: "retained: {qos0_commit_interval: 1m}" });
  await site.server.restart();
  const door = await site.client("door", undefined, 0, {});
  await stall(site);
  await door.publish({ topic: "state/bell", qos: 1, retain: true, payload: "first" });
  await door.publish({ topic: "state/door", retain: true, payload: "open" });
  await door.publish({ topic: "state/door", qos: 1, packetId: 2, retain: true, payload: "shut" });
  await expectNothing(door);
  await (await site.client("screen", "state/door", 0, {})).expectPublish("state/door", "shut");
});

Deno.test("X42 a message that went ahead keeps its packet identifier through a power cut", async () => {
  await using site = await siteWithAbsentSession();
  const lamp = await site.client("lamp", "hall/lamp");
  const button = await site.client("button", undefined, 0, {});
  const sent = [];
  {
    using _hold = holdCommits(site);
    for (const packetId of [1, 2, 3]) {
      await button.publish({ topic: "hall/lamp", payload: `${packetId}`, qos: 1, packetId });
      sent.push((await lamp.expectPublish("hall/lamp")).packetId);
    }
  }
  for (const packetId of [1, 2, 3]) await button.expectPuback(packetId);
  await using after = await site.afterPowerCut();
  const back = await after.client("lamp");
  for (const [i, packetId] of sent.entries()) {
    const again = await back.expectPublish("hall/lamp", `${i + 1}`);
    assert.deepEqual([again.packetId, again.dup], [packetId, true]);
  }
});

Deno.test("X42 a stop does not repeat a message that was acknowledged before its commit", async () => {
  await using site = await siteWithAbsentSession();
  site.server.configure({
    providerKeys: "publish_commit_interval: 1s\npublish_commit_max_records: 100",
  });
  await site.server.restart();
  const lamp = await site.client("lamp", "hall/lamp");
  const button = await site.client("button", undefined, 0, {});
  await button.publish({ topic: "hall/lamp", payload: "toggle", qos: 1 });
  await lamp.puback((await lamp.expectPublish("hall/lamp", "toggle")).packetId);
  button.close();
  await lamp.disconnect();
  await site.server.restart();
  assert.deepEqual(await site.backlog("lamp", "hall/lamp"), []);
});

Deno.test("X42 no more messages go ahead than a crash may repeat, and the others follow in order", async () => {
  await using site = await siteWithAbsentSession();
  const properties = { ...DURABLE.properties, receiveMaximum: 2 };
  const lamp = await site.client("lamp", "hall/lamp", 1, { ...DURABLE, properties });
  const button = await site.client("button", undefined, 0, {});
  const take = async (n: number) =>
    await lamp.puback((await lamp.expectPublish("hall/lamp", `${n}`)).packetId);
  {
    using _hold = holdCommits(site);
    for (let n = 1; n <= 5; n++) {
      await button.publish({ topic: "hall/lamp", payload: `${n}`, qos: 1, packetId: n });
      if (n <= 2) await take(n);
      await expectNothing(button);
      await expectNothing(lamp);
    }
  }
  for (let n = 3; n <= 5; n++) await take(n);
});

Deno.test("X42 while flushes fail, a publisher's retries are not delivered again and again", async () => {
  await using site = await siteWithAbsentSession();
  const lamp = await site.client("lamp", "hall/#", 0, {});
  const button = await site.client("button", undefined, 0, {});
  const refused = async (topic: string) => {
    await button.publish({ topic, payload: "toggle", qos: 1 });
    assert.ok((await button.expect("puback")).reasonCode >= 0x80);
  };
  await site.flush();
  const provider = site.broker.providers.get("store");
  // A failed flush is repeated as a checkpoint, which a reader of the file keeps from ending.
  using reader = openDatabase(site.server.place.database);
  reader.exec("BEGIN; SELECT count(*) FROM sessions");
  site.card.failing = true;
  await refused("hall/lamp");
  await lamp.expectPublish("hall/lamp", "toggle");
  await refused("hall/lamp");
  await refused("hall/door");
  await expectNothing(lamp);

  site.card.failing = false;
  reader.exec("COMMIT");
  await button.publish({ topic: "hall/lamp", payload: "stored", qos: 1 });
  await button.expectPuback(1);
  await lamp.expectPublish("hall/lamp", "stored");
  assert.equal(provider.flushes.failing, false);
  await stall(site);
  await button.publish({ topic: "hall/lamp", payload: "ahead", qos: 1 });
  await lamp.expectPublish("hall/lamp", "ahead");
});

Deno.test("X42 a row that a table refuses each time is delivered once, although others are stored", async () => {
  await using site = await CardSite.start();
  {
    using database = openDatabase(site.server.place.database);
    database.exec(
      "PRAGMA busy_timeout = 10000; CREATE TRIGGER picky BEFORE INSERT ON readings " +
        "WHEN NEW.n < 0 BEGIN SELECT RAISE(ABORT, 'negative'); END",
    );
  }
  const screen = await site.client("screen", "meter/#", 0, {});
  const broken = await site.client("broken", undefined, 0, {});
  for (let attempt = 0; attempt < 3; attempt++) {
    await broken.publish({ topic: "meter/power", payload: '{"n":-1}', qos: 1 });
    assert.ok((await broken.expect("puback")).reasonCode >= 0x80);
    await site.publish("meter/power", '{"n":1}');
    if (attempt === 0) await screen.expectPublish("meter/power", '{"n":-1}');
    await screen.expectPublish("meter/power", '{"n":1}');
  }
  await expectNothing(screen);
});

Deno.test("X42 each topic keeps its order and its last value, whenever commits and flushes end", async () => {
  const step = fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({
        topic: fc.constantFrom("hall/a", "hall/b"),
        qos: fc.constantFrom(0, 1),
        retain: fc.boolean(),
      }),
    },
    { weight: 2, arbitrary: fc.constantFrom("hold", "commit", "stall", "flush") },
  );
  await using site = await siteWithAbsentSession();
  const narrow = { ...DURABLE, properties: { ...DURABLE.properties, receiveMaximum: 2 } };
  const lamps = [
    await site.client("clean", "hall/#", 1, {}),
    await site.client("durable", "hall/#"),
    await site.client("narrow", "hall/#", 1, narrow),
  ];
  const button = await site.client("button", undefined, 0, {});
  const property = fc.asyncProperty(
    fc.array(step, { minLength: 8, maxLength: 24 }),
    async (steps) => {
      const sent = steps.flatMap((each, n) => typeof each === "string" ? [] : [{ ...each, n }]);
      const reading = lamps.map(async (lamp) => {
        const got = [];
        while (got.length < sent.length) {
          const { packetId, qos, payload } = await lamp.expectPublish();
          if (qos > 0) await lamp.puback(packetId);
          got.push(sent.find(({ n }) => n === Number(TEXT.decode(payload))));
        }
        return got;
      });
      const holds: Disposable[] = [];
      const act = {
        hold: () => holds.push(holdCommits(site)),
        commit: () => holds.splice(0).forEach((hold) => hold[Symbol.dispose]()),
        stall: () => (site.card.resume(), site.card.stall()),
        flush: () => site.card.resume(),
      };
      let answers = 0;
      for (const [n, each] of steps.entries()) {
        if (typeof each === "string") act[each]();
        else {
          await button.publish({ ...each, payload: `${n}`, packetId: n + 1 });
          answers += each.qos;
          await button.pingreq();
          while ((await button.next()).type === "puback") answers--;
        }
      }
      act.commit();
      act.flush();
      while (answers-- > 0) await button.expect("puback");
      for (const [i, got] of (await Promise.all(reading)).entries()) {
        assert.equal(new Set(got).size, sent.length);
        for (const [at, early] of got.entries()) {
          const overtaken = got.slice(at).filter(({ n, topic }) =>
            n < early.n && topic === early.topic
          );
          // Only a full window lets a QoS 0 message that is not retained pass stored ones.
          const mayPass = i === 2 && early.qos === 0 && !early.retain;
          assert.deepEqual(overtaken.filter(({ qos }) => !mayPass || qos === 0), []);
        }
      }
    },
  );
  await fc.assert(property, { seed: 152, numRuns: 40, endOnFailure: true });
});
