import assert from "node:assert/strict";
import * as fc from "fast-check";
import { searchBackwards, searchForwards } from "../../src/operations/records/log_search.ts";
import { addOlderTopics } from "../../src/operations/topics/older_topics.ts";
import { SeenTopics } from "../../src/operations/topics/seen.ts";
import { countMove } from "../../src/operations/v1/channels/seek_counts.ts";
import { lost } from "../../src/storage/logs/erased.ts";
import { Guarded, SECRET } from "../support/guarded.ts";
import { ask } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { until } from "../support/wait.ts";
import { logSteps } from "./log_steps.ts";
import { OperatedPlant } from "./plant.ts";

for (const provider of ["sqlite", "memory"] as const) {
  Deno.test(`records and moves on ${provider}`, async (t) => {
    await using plant = await OperatedPlant.open({ provider });
    await logSteps(t, plant, async () => {
      await (provider === "sqlite" ? plant.broker.kill() : plant.broker.stop());
      await plant.broker.startAgain();
    });
  });
}

Deno.test("a session and a group say that they wait for a right, until they have it", async () => {
  const where = { hostname: "127.0.0.1", port: freePort() };
  const acl = (filter: string) =>
    JSON.stringify({
      roles: {
        reader: [{ channel: "log", filter, allow: ["read"] }],
        writer: [{ channel: "log", allow: ["write"] }],
      },
      users: { solo: ["reader"], member: ["reader"], writer: ["writer"] },
    });
  await using guarded = await Guarded.start(
    { users: ["solo", "member", "writer"], acl: acl("log/#") },
    {
      broker:
        `operations: {password_file: admins, listen: {tcp: {address: "127.0.0.1:${where.port}"}}}`,
    },
  );
  const login = { authorization: `Basic ${btoa(`operator:${SECRET}`)}` };
  const waits = (expected: string) =>
    until(`the waits ${expected}`, async () => {
      const lists = ["consumers/list?sort=reader", "overview/groups"].map(async (route) =>
        JSON.parse((await ask(where, `/v1/operations/${route}`, login)).body).rows
      );
      const rows = (await Promise.all(lists)).flat();
      return JSON.stringify(rows.map((row) => row.waits_for_right_at)) === expected;
    });
  using solo = await guarded.client("solo");
  using member = await guarded.client("member");
  using writer = await guarded.client("writer");
  await guarded.subscribe(solo, "log/#");
  await guarded.subscribe(member, "$share/g/log/#");
  await guarded.reload({ acl: acl("log/open/#") });
  await guarded.publish(writer, "log/open/a", "1");
  await waits("[null,null,null]");
  await guarded.publish(writer, "log/shut/a", "2");
  await guarded.publish(writer, "log/open/a", "3");
  await waits("[2,2,2]");
  await guarded.reload({ acl: acl("log/#") });
  await waits("[null,null,null]");
});

/** A log of `length` records that exist only when read. Each read takes `readMs` on its clock. */
function slowLog(length: number, readMs: number, topicOf = (_offset: number) => "log/a") {
  let now = 0;
  const store = {
    kind: "append",
    floor: () => 1,
    next: () => length + 1,
    readFrom(from: number, max: number) {
      now += readMs;
      const records = Array.from(
        { length: Math.min(max, length + 1 - from) },
        (_, i) => ({ offset: from + i, message: { ...lost(1n), topic: topicOf(from + i) } }),
      );
      return Promise.resolve({ belowFloor: false, floor: 1, records });
    },
  };
  return { store, clock: { monotonic: () => now, wall: () => 1n } };
}

Deno.test("searches that run out of time find every record once, if they are continued", async () => {
  const length = 5_000;
  const runs = fc.array(fc.tuple(fc.integer({ min: 1, max: length }), fc.nat(40)), {
    maxLength: 3,
  });
  await fc.assert(
    fc.asyncProperty(runs, fc.integer({ min: 5, max: 30 }), async (runs, count) => {
      const shows = ({ offset }) => runs.some(([from, n]) => offset >= from && offset <= from + n);
      const all = Array.from({ length }, (_, i) => ({ offset: i + 1 })).filter(shows);
      const choice = { filters: undefined, shows, rowOf: ({ offset }) => ({ offset }) };
      const { store, clock } = slowLog(length, 3);
      const [back, forth] = [[], []];
      for (let at = length + 1; at > 1;) {
        const began = clock.monotonic();
        const { rows, reached } = await searchBackwards(store, at, count, choice, clock);
        assert.ok(reached < at && rows.length <= count && clock.monotonic() - began < 1_010);
        back.push(...rows);
        at = reached;
      }
      for (let at = 1; at <= length;) {
        const found = await searchForwards(store, [at, length + 1], count, choice, clock);
        forth.push(...found.rows);
        at = found.reached;
      }
      assert.deepEqual([back.reverse(), forth], [all, all]);
    }),
    { seed: 7, numRuns: 8 },
  );
});

Deno.test("in a long log, a search and a count end in time, and say so", async () => {
  const { store, clock } = slowLog(1_000_000, 100);
  const choice = { filters: undefined, shows: () => false, rowOf: (row) => row };
  const { complete, reached } = await searchBackwards(store, 1_000_001, 25, choice, clock);
  assert.ok(!complete && reached < 1_000_001 && clock.monotonic() <= 1_200);
  const progress = {
    position: { offset: 500_001, acknowledgedRanges: [1, 9] },
    inFlight: [500_001],
  };
  const reader = { progress, filters: undefined, gets: () => true, sure: true };
  assert.deepEqual(await countMove(store, reader, 1, clock), {
    repeated: 500_010,
    skipped: 0,
    exact: false,
  });
  assert.deepEqual(await countMove(store, reader, 1_000_001, clock), {
    repeated: 0,
    skipped: 499_991,
    exact: false,
  });
});

Deno.test("Topics names a channel that is too long to read, and still reads the others", async () => {
  const { store, clock } = slowLog(1_000_000, 0);
  const short = slowLog(300, 0, (offset) => `short/${offset}`).store;
  const seen = new SeenTopics({ clock });
  const channels = [{ name: "long", store }, { name: "short", store: short }];
  assert.deepEqual(await addOlderTopics(channels, seen, clock), ["long"]);
  assert.equal(seen.topics.size, 301);
});
