import assert from "node:assert/strict";
import {
  AnswerCache,
  lifetimeMs,
  MOST_ANSWER_BYTES,
  MOST_ANSWERS,
} from "../../../src/auth/http/answer_cache.ts";

Deno.test("answers expire, and a full cache forgets its oldest", () => {
  let now = 0;
  const cache = new AnswerCache<boolean>({ monotonic: () => now });
  for (let i = 0; i <= MOST_ANSWERS; i++) cache.set(`${i}`, true, 1_000);
  assert.deepEqual([cache.size, cache.get("0"), cache.get("1")], [MOST_ANSWERS, undefined, true]);
  now = 1_000;
  assert.equal(cache.get("1"), undefined);
  for (const key of "abc") cache.set(key, true, 1_000, MOST_ANSWER_BYTES / 2);
  assert.deepEqual([cache.size, cache.get("c")], [1, true]);
  cache.close();
});

Deno.test("jitter only shortens a lifetime, and a refusal lasts at most five seconds", () => {
  const lifetimes = Array.from({ length: 100 }, () => lifetimeMs(true, 300_000, 30_000));
  assert.ok(lifetimes.every((ms) => ms >= 270_000 && ms <= 300_000));
  assert.ok(new Set(lifetimes).size > 1);
  assert.ok(lifetimeMs(true, 1_000, 30_000) >= 500);
  assert.equal(lifetimeMs(false, 300_000), 5_000);
});
