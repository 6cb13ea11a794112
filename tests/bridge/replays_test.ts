/** What a seek brings back to a centre that has deleted data, and what it must not double. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ErasedFilters } from "../../src/broker/peers/erased_filters.ts";
import { matches } from "../../src/topics/filter.ts";
import { HOUR, InProcessServer, rulesOf } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { healed, storedAt } from "./disks.ts";
import { BadLink } from "./peers.ts";
import { BridgeSite, publish, rule as forward, to } from "./sites.ts";

const TOPICS = ["log/record/a", "log/record/b", "log/record/row", "log/table/row", "log/job/a"];

const reportAt = async (gateway: InProcessServer) => (await gateway.answer("bridges")).bridges[0];

const caughtUpAt = (gateway: InProcessServer) =>
  until("the bridge to catch up", async () => {
    const { state, in_flight, healing, lag_records } = await reportAt(gateway);
    if (state === "connected" && !healing && lag_records === 0) return true;
    if (in_flight === 0 || state === "down") gateway.time.passAtOnce(20);
  });

Deno.test("D18.83 after a deletion at the centre", async (context) => {
  const rule = rulesOf(context);
  await using centre = await InProcessServer.start({
    channels: "log: {type: append, filter: log/record/#, retention_period: 1h}\n" +
      "jobs: {type: queue, filter: log/job/#}",
    ingest: "routes: [{filter: log/+/row, table: t}]",
  });
  using link = new BadLink(centre);
  const more = `bridges: ${JSON.stringify({ up: to(link, [forward("out", "log/#")]) })}`;
  await using gateway = await InProcessServer.start({ channels: "log: {type: append}", more });
  const report = () => reportAt(gateway);
  const caughtUp = () => caughtUpAt(gateway);
  const erase = (filter: string) =>
    centre.answer(`data?topic=${encodeURIComponent(filter)}`, "DELETE");
  /** Returns the numbers of records, rows and jobs. */
  const stored = () =>
    ["records WHERE channel = 'log' AND topic <> '$'", "t", "queue_items"]
      .flatMap((from) => centre.sql(`SELECT count(*) FROM ${from}`));
  const seek = async () => {
    assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
    await caughtUp();
    return stored();
  };
  const send = async () => {
    await gateway.publish(...TOPICS.map((topic) => [topic, "1"] as const));
    await caughtUp();
  };

  await rule("a seek brings back what is gone, and a second one nothing", async () => {
    await send();
    assert.deepEqual(await seek(), [3, 2, 1]);
    await erase("log/+/a");
    await erase("log/+/row");
    assert.deepEqual(stored(), [1, 0, 1]);
    await send();
    assert.deepEqual([await seek(), await seek()], [[6, 4, 2], [6, 4, 2]]);
  });

  await rule("also across restarts, although receipts name the rows", async () => {
    await erase("log/#");
    await send();
    for (const _ of [1, 2]) {
      await centre.restart();
      assert.deepEqual(await seek(), [9, 6, 3]);
    }
  });

  await rule(
    "a resend after a lost acknowledgement revives nothing, but a later seek does",
    async () => {
      const hear = link.stall("down");
      await gateway.publish(["log/record/private", "1"]);
      await until("the record", () => stored()[0] === 10);
      await erase("log/record/private");
      link.cut();
      hear();
      await caughtUp();
      assert.deepEqual([stored(), await seek()], [[9, 6, 3], [10, 6, 3]]);
    },
  );

  await rule("a position that a kill has left behind its note revives nothing either", async () => {
    await gateway.stop();
    gateway.configure({ more: "" });
    await gateway.start();
    const { store } = gateway.broker.routes.channel("log");
    const [position] = await store.lowestPositions(1);
    await store.savePosition({ ...position, offset: position.offset - 1 }, "answering");
    gateway.configure({ more });
    await gateway.stop();
    await erase("log/record/private");
    await gateway.start();
    await caughtUp();
    assert.equal((await report()).sent, 1);
    assert.deepEqual([stored(), await seek()], [[9, 6, 3], [10, 6, 3]]);
  });

  await rule(
    "what retention has deleted comes back, unless its rows would be doubled",
    async () => {
      await centre.time.leap(2 * HOUR);
      await until("retention", () => stored()[0] === 0);
      assert.deepEqual(await seek(), [7, 6, 3]);
    },
  );
});

Deno.test("D18.83 a deleted value comes back, but does not outlast a newer one", async () => {
  await using centre = await BridgeSite.start({ actions: true });
  const up = to(centre, [forward("out", "log/#", { topic: "state/$#" })]);
  await using gateway = await BridgeSite.start({ actions: true, bridges: { up } });
  await publish(gateway, "log/a=old", "log/b=only", "log/c=old");
  await healed(gateway);
  await centre.erase("state/#");
  await publish(centre, "state/c=own");
  await publish(gateway, "log/a=new");
  await healed(gateway);
  assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
  await healed(gateway);
  assert.deepEqual((await storedAt(centre, "state")).sort(), [
    "state/a=new",
    "state/b=only",
    "state/c=own",
  ]);
});

Deno.test("D18.83 a deleted value comes back although the gateway was slow to receive it", async () => {
  await using centre = await InProcessServer.start({ channels: "state: {type: latest}" });
  const up = to(centre, [
    forward("out", "log/value", { topic: "state/a" }),
    forward("out", "log/retained", { topic: "plain/a" }),
  ]);
  await using gateway = await InProcessServer.start({
    channels: "log: {type: append}",
    more: `bridges: ${JSON.stringify({ up })}`,
  });
  // The broker's clock is now ahead of the system's, as if it had been read a minute later.
  gateway.time.passAtOnce(60_000);
  await gateway.publish(["log/value", "old"], ["log/retained", "old", { retain: true }]);
  await caughtUpAt(gateway);
  const values = () =>
    Promise.all(["state/a", "plain/a"].map(async (topic) => {
      const stored = await centre.broker.peers.values.get(topic);
      return new TextDecoder().decode(stored?.payload);
    }));
  for (const root of ["state", "plain"]) await centre.answer(`data?topic=${root}%2F%23`, "DELETE");
  assert.deepEqual(await values(), ["", ""]);
  assert.equal(await gateway.act("seek-bridge", { bridge: "up", to: 0 }), 200);
  await caughtUpAt(gateway);
  assert.deepEqual(await values(), ["old", "old"]);
});

Deno.test("D18.83 the hash of an erased filter matches the topics that the filter does", async () => {
  const levels = (...words: string[]) =>
    fc.array(fc.constantFrom(...words), { minLength: 1, maxLength: 3 }).map((all) => all.join("/"));
  const filters = fc.tuple(levels("a", "b", "", "+"), fc.constantFrom("", "/#")).map((parts) =>
    parts.join("")
  );
  const property = fc.asyncProperty(filters, levels("a", "b", ""), async (filter, topic) => {
    fc.pre(filter !== "" && topic !== "");
    const erased = new ErasedFilters(undefined!, undefined!);
    await erased.add(filter, {});
    assert.equal(erased.matching(topic).length, Number(matches(filter, topic)));
  });
  await fc.assert(property, { seed: 106, numRuns: 2_000 });
});
