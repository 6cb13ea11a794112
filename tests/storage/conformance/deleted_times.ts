import assert from "node:assert/strict";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";
import { appended, message, type Subject, submit } from "./subject.ts";

const at = (ms: number) => message("t", "a", { timestamp: fromMilliseconds(ms) });

export function deletedTimesScript({ name, open, bound }: Subject): void {
  Deno.test(`${name}: S420 every deletion keeps the latest time of its records`, async () => {
    await using opened = await open();
    const events = () => opened.provider.append("events");
    const latest = async () => (await events().deletedTimes())!.latest;
    const times = [20, 10, 15, 30, 40, 4e12];
    await submit(opened.provider, times.map((ms) => appended(events(), at(ms))));
    await events().trim(fromMilliseconds(25), undefined, 3);
    assert.deepEqual(await events().deletedTimes(), { latest: 20, unknown: 0 });
    await events().removeMany([3]);
    await opened.restart();
    assert.equal(await latest(), 20);
    await events().removeMany([4]);
    assert.equal(await latest(), 30);
    await events().trim(0n, events().bytes() - 1);
    assert.equal(await latest(), 40);
    const before = Date.now();
    await events().trim(0n, 0);
    assert.ok(before <= await latest() && await latest() <= Date.now(), "the deletion caps it");

    const letters = opened.provider.append("jobs__dlq");
    const died = (ms: number) => ["saguin-dlq-at", new Date(ms).toISOString()] as const;
    const letter = (ms: number) => appended(letters, { ...at(5), headers: [died(99), died(ms)] });
    await submit(opened.provider, [60, 50, 70].map(letter));
    await letters.trim(0n, 0, 3);
    assert.deepEqual(await letters.deletedTimes(), { latest: 60, unknown: 0 });
    await letters.removeMany([3]);
    assert.deepEqual(await letters.deletedTimes(), { latest: 70, unknown: 0 });

    await submit(opened.provider, [80, 81, 82].map(letter));
    for (const offset of [4, 5]) await letters.removeMany([offset], true);
    await opened.restart();
    const reopened = opened.provider.append("jobs__dlq");
    const beforeHandled = { floor: 4, latest: 70 };
    assert.deepEqual(await reopened.deletedTimes(), { latest: 81, unknown: 0, beforeHandled });
    await reopened.trim(0n, 0);
    assert.deepEqual(await reopened.deletedTimes(), { latest: 82, unknown: 0 });
  });

  Deno.test(`${name}: S420 a full provider deletes a tiny record, and keeps its time`, async () => {
    await using opened = await open(bound);
    const { provider } = opened;
    const events = provider.append("events");
    await submit(provider, [appended(events, at(20))]);
    for (const bytes of [16_000, 1_000, 100]) {
      const row = () => appended(events, message("t", "x".repeat(bytes)));
      while (Array.isArray(await submit(provider, [row()]))) continue;
    }
    assert.equal((await events.removeMany([1])).removed, 1);
    assert.deepEqual(await events.deletedTimes(), { latest: 20, unknown: 0 });
  });
}
