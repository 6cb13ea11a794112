/** A webhook's pace and backlog, against simulated receivers. */
import assert from "node:assert/strict";
import { BacklogTrend } from "../../src/bridge/webhook/backlog.ts";
import { Slowdown } from "../../src/bridge/webhook/slowdown.ts";
import { seeded } from "../support/random.ts";

const random = seeded("paces");

/** Token buckets, as their size and the ms for one token. The first is ntfy's default. */
const LIMITS = [[60, 5_000], [60, 10_000], [1, 5_000], [1, 1_000], [100, 10], [5, 20_000]];

/** Yields the requests of a webhook that always has a backlog, and the default pauses. */
function* requests(accepts: (now: number) => boolean, retryAfterMs = 0) {
  const slowdown = new Slowdown(30_000);
  for (let now = 0, failures = 0;;) {
    const isAccepted = accepts(now);
    const backoffMs = Math.min(30_000, 1_000 * 2 ** failures) * (1 + random.fraction()) / 2;
    const gapMs = isAccepted ? slowdown.accepted(now) : slowdown.limited(now);
    const waitMs = isAccepted ? gapMs : Math.max(backoffMs, retryAfterMs || gapMs);
    yield { now, isAccepted, waitMs };
    failures = isAccepted ? 0 : failures + 1;
    now += 2 + waitMs;
  }
}

function bucket(size: number, everyMs: number): (now: number) => boolean {
  let [tokens, at] = [size, 0];
  return (now) => {
    [tokens, at] = [Math.min(size, tokens + (now - at) / everyMs), now];
    return tokens >= 1 && tokens-- > 0;
  };
}

Deno.test("H3.16 a backlog keeps near any limit, and draws fewer than four 429s a minute", () => {
  for (const [size, everyMs] of LIMITS) {
    const all = [...requests(bucket(size, everyMs)).take(3_000 * Math.ceil(100 / everyMs))];
    const refused = all.filter(({ isAccepted }) => !isAccepted).length;
    const { now } = all.at(-1)!;
    const figures = `${[size, everyMs, refused, all.length, now]}`;
    assert.ok(refused < 10 + 4 * now / 60_000, figures);
    assert.ok(now < 1.5 * everyMs * (all.length - refused), figures);
  }
});

Deno.test("H3.16 half a minute after any limit is lifted, no request waits", () => {
  for (let round = 0; round < 100; round++) {
    const [size, everyMs] = random.pick([...LIMITS, [250, 86_400_000], [0, Infinity]]);
    const [limit, liftedAt] = [
      bucket(size, everyMs),
      random.between(1, 1_000 * Math.min(everyMs, 4_000)),
    ];
    const all = requests(
      (now) => now >= liftedAt || limit(now),
      random.pick([0, 0, 5_000, 25_000]),
    );
    for (const { now, waitMs } of all) {
      if (waitMs > 0) assert.ok(now + waitMs <= liftedAt + 30_000, `${[size, everyMs, liftedAt]}`);
      if (now > liftedAt + 31_000) break;
    }
  }
});

/** Returns the seconds at which the webhook is found to be behind, and no longer to be. */
function changes(
  comes: (second: number) => number,
  takes: (second: number) => number,
  keep = Infinity,
) {
  const [trend, waiting, found] = [new BacklogTrend(), [] as number[], [] as number[]];
  for (let second = 0, dropped = 0, deliveredAt = 0; second < 3_000; second++) {
    if (waiting.splice(0, takes(second)).length > 0 || waiting.length === 0) deliveredAt = second;
    waiting.push(...Array(comes(second)).fill(second));
    dropped += waiting.splice(0, waiting.length - keep).length;
    const oldestMs = 1_000 * (second - (waiting[0] ?? second)) + 1;
    const stalledMs = 1_000 * (second - deliveredAt);
    trend.take({ records: waiting.length, oldestMs, dropped, stalledMs }, 1_000 * second);
    if (trend.isBehind !== (found.length % 2 === 1)) found.push(second);
  }
  return found;
}

Deno.test("H3.18 a backlog that grows for minutes is a problem until it is gone", () => {
  const recovers = (second: number) => second < 600 ? 1 : 4;
  const within = (found: number[], ...bounds: number[][]) => {
    assert.equal(found.length, bounds.length, `${found}`);
    assert.ok(bounds.every(([from, to], i) => found[i] >= from && found[i] <= to), `${found}`);
  };
  within(changes(() => 2, recovers), [120, 150], [880, 910]);
  within(changes(() => 2, recovers, 10), [120, 150], [600, 670]);
  within(changes((second) => second % 50 ? 0 : 80, () => 1), [120, 240]);
  within(changes((second) => second % 300 ? 0 : 400, () => 1), [1_200, 1_900]);
});

Deno.test("H3.18 a webhook that is busy or catching up is no problem", () => {
  assert.deepEqual(changes(() => 50, (second) => second % 10 ? 0 : 500), []);
  assert.deepEqual(changes((second) => second % 300 ? 0 : 290, () => 1), []);
  for (let from = 100; from < 200; from += 7) {
    assert.deepEqual(changes((second) => second === from ? 2_000 : 0, () => 1), []);
    for (const outage of [20, 55, 70, 900]) {
      const takes = (second: number) => second >= from && second < from + outage ? 0 : 11;
      assert.deepEqual(changes(() => 10, takes), [], `${[from, outage]}`);
    }
  }
});
