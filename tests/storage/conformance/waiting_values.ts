import assert from "node:assert/strict";
import * as fc from "fast-check";
import { eraseValues } from "../../../src/broker/channels/erasing.ts";
import { RETAINED } from "../../../src/storage/contract.ts";
import { matches } from "../../../src/topics/filter.ts";
import { until } from "../../support/wait.ts";
import { message, retained, type Subject, submit, text, values } from "./subject.ts";

/** They are in the order of their UTF-8 bytes. */
const TOPICS = ["a", "a/b", "a/c", "a/\uff5e", "a/😀", "b/b"];

const step = fc.record({
  does: fc.constantFrom("wait", "wait", "wait", "store", "delete", "scan", "scan over a commit"),
  topic: fc.constantFrom(...TOPICS),
  filter: fc.constantFrom("#", "a/#", "+/b", "a/c"),
});

/** Only databases let retained values wait. */
export function waitingValuesScript(subject: Subject): void {
  const { name } = subject;

  Deno.test(`${name}: waiting retained values are read and counted like stored ones`, async () => {
    await using opened = await subject.open();
    const { provider } = opened;
    const store = provider.latest(RETAINED);
    const deferred = store.deferred!;
    const property = fc.asyncProperty(fc.array(step, { minLength: 15 }), async (steps) => {
      await eraseValues(store, "#");
      const model = new Map<string, string>();
      const writes = [];
      for (const [i, { does, topic, filter }] of steps.entries()) {
        if (does === "wait" || does === "store" || does === "delete") {
          const value = message(topic, does === "delete" ? "" : `${i}`);
          if (does === "wait") deferred.set(value, assert.ifError);
          else writes.push(submit(provider, [retained(store, value)]));
          if (does === "delete") model.delete(topic);
          else model.set(topic, `${i}`);
          // The write begins, so that the next step meets it under way.
          await Promise.resolve();
          continue;
        }
        await Promise.all(writes);
        await until("the count", () => store.size() === model.size);
        const wanted = TOPICS.filter((each) => model.has(each) && matches(filter, each)).map((
          each,
        ) => model.get(each));
        for (
          const set of await store.readTogether!([{ filter, from: 0, deletions: false }], 9_999)
        ) {
          assert.deepEqual(set.map(({ message }) => text(message)), wanted);
        }
        const [end, waited] = [store.next(), deferred.snapshot([filter])];
        const scan = store.scan(filter, 0, false);
        const found = [];
        for (let page = await scan.next(2); page.length > 0; page = await scan.next(2)) {
          found.push(...page.filter((record) => record.offset < end || waited(record)));
          if (does !== "scan") await deferred.commit();
        }
        assert.deepEqual(found.map(({ message }) => text(message)), wanted);
      }
      await Promise.all(writes);
    });
    await fc.assert(property, { seed: 1, numRuns: 20, endOnFailure: true });
  });

  Deno.test(`${name}: waiting retained values replace each other, expire, and outlast a stop`, async () => {
    await using opened = await subject.open();
    const store = opened.provider.latest(RETAINED);
    for (let i = 0; i < 100; i++) {
      store.deferred!.set(message("a", "x".repeat(100_000)), assert.ifError);
    }
    assert.equal(Math.round(opened.provider.statistics().waitingBytes / 100_000), 1);
    const brief = message("a", "1", { properties: { messageExpiry: 1 } });
    store.deferred!.set(brief, assert.ifError);
    await store.removeExpired(brief.timestamp);
    assert.equal(store.next(), 1, "nothing is written");
    assert.equal((await store.removeExpired(brief.timestamp + 2_000_000_000n)).removed, 1);
    store.deferred!.set(message("b", "2"), assert.ifError);
    await opened.restart();
    assert.equal(await values(opened.provider.latest(RETAINED), "#"), "b=2@2");
  });

  Deno.test(`${name}: the stamp of a waiting value hides that of the stored one`, async () => {
    await using opened = await subject.open();
    const store = opened.provider.latest(RETAINED);
    await submit(opened.provider, [retained(store, message("a", "old"))]);
    store.deferred!.set(message("a", "newer"), assert.ifError);
    assert.equal((await store.stamps(["a"]))[0]?.payloadBytes, 5);
  });

  Deno.test(`${name}: too much to wait is committed, and a full store reports the loss`, async () => {
    await using opened = await subject.open(subject.bound);
    const store = opened.provider.latest(RETAINED);
    await submit(opened.provider, [retained(store, message("a", "old"))]);
    const kind = await new Promise((resolve) =>
      store.deferred!.set(message("a", "x".repeat(5_000_000)), ({ kind }) => resolve(kind))
    );
    assert.equal(kind, "full");
    assert.equal(await values(store, "#"), "a=old@1");
    assert.equal(opened.provider.statistics().waitingBytes, 0);
  });

  Deno.test(`${name}: a waiting value that has no room does not fail the write that takes it along`, async () => {
    await using opened = await subject.open(subject.bound);
    const store = opened.provider.latest(RETAINED);
    const lost: string[] = [];
    await submit(opened.provider, [retained(store, message("a", "old"))]);
    for (const payload of ["", "new"]) {
      store.deferred!.set(message("a", "x".repeat(4_000_000)), ({ kind }) => lost.push(kind));
      await submit(opened.provider, [retained(store, message("b", "other"))]);
      store.deferred!.set(message("b", "x".repeat(4_000_000)), ({ kind }) => lost.push(kind));
      await submit(opened.provider, [retained(store, message("a", payload))]);
      const stored = await store.get("a");
      assert.equal(stored ? text(stored.message) : "", payload);
      assert.equal(text((await store.get("b"))!.message), "other");
    }
    assert.deepEqual(lost, ["full", "full", "full", "full"]);
    assert.equal(opened.provider.statistics().waitingBytes, 0);
  });
}
