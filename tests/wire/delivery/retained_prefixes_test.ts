/** What the retained store knows of its topics without a read. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { TopicPrefixes } from "../../../src/storage/index/topic_prefixes.ts";
import { matches } from "../../../src/topics/filter.ts";
import { pinged, published, publishedTwice, subscribed } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

Deno.test("the prefixes of a topic pass every filter that matches it", async () => {
  const level = fc.tuple(fc.constantFrom("", "a", "b", "é", "😀"), fc.nat(9));
  const levels = fc.array(level, { minLength: 1, maxLength: 20, size: "max" });
  const property = fc.property(levels, fc.nat(25), (levels, cut) => {
    const topic = levels.map(([text]) => text).join("/");
    const asked = levels.map(([text, dice]) => dice === 0 ? "+" : text);
    const filter = (cut > asked.length ? asked : [...asked.slice(0, cut), "#"]).join("/");
    fc.pre(matches(filter, topic));
    const prefixes = new TopicPrefixes();
    prefixes.add(topic);
    return prefixes.mayMatch(filter);
  });
  await fc.assert(property, { seed: 1, numRuns: 1_000 });
});

Deno.test("retained messages of this run and of the last are found once topics are listed", async () => {
  await using house = await House.open({
    provider: "sqlite",
    broker: "retained: {qos0_commit_interval: 30s}",
  });
  const retain = { retain: true };
  using before = await house.client({ clientId: "before" });
  // They fill more than one page of the listing.
  for (let i = 0; i < 600; i++) await before.publish({ topic: `a/${i}`, payload: "x", ...retain });
  await published(before, "old/state", "x", retain);
  await house.restart();

  const store = house.broker.publisher.destinations.retained;
  using client = await house.client({ clientId: "after" });
  const next = store.next();
  await client.publish({ topic: "waiting/state", payload: "x", ...retain });
  await pinged(client);
  await until("the topics to be listed", () => {
    return Array.from({ length: 100 }, () => store.mayMatch!("new/#")).includes(false);
  });
  await subscribed(client, "waiting/state", 0);
  await client.expectPublish("waiting/state");
  assert.equal(store.next(), next, "the listing forced a commit");
  await published(client, "new/state", "x", retain);
  await publishedTwice(client, "twice/state", "x", retain);
  for (const root of ["old", "new", "twice"]) {
    for (const rest of ["state", "state/#", "+", "#"]) {
      await subscribed(client, `${root}/${rest}`, 0);
      assert.equal((await client.expectPublish()).topic, `${root}/state`);
    }
  }
});

Deno.test("a waiting value counts again after its topic's stored value was removed", async () => {
  await using house = await House.open({
    provider: "sqlite",
    broker: "retained: {qos0_commit_interval: 30s}",
  });
  const store = house.broker.publisher.destinations.retained;
  using client = await house.client({ clientId: "counted" });
  const removals = [
    () => published(client, "state", "", { retain: true }),
    async () => store.removeMany([{ topic: "state", offset: (await store.get("state"))!.offset }]),
  ];
  await published(client, "other", "x", { retain: true });
  for (const remove of removals) {
    await published(client, "state", "stored", { retain: true });
    await client.publish({ topic: "state", payload: "waiting", retain: true });
    await until("the lookup", () => store.state.foundTopics.has("state"));
    await store.deferred!.commit();
    await remove();
    assert.equal(store.size(), 1);
    const next = store.next();
    await client.publish({ topic: "state", payload: "back", retain: true });
    await until("the value to count", () => store.size() === 2);
    assert.equal(store.next(), next, "it counted only after its commit");
  }
});
