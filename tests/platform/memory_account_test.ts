/** The memory account on a process whose memory the test sets. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { MemoryAccount } from "../../src/platform/memory/account.ts";
import { loadingCollector } from "../../src/platform/memory/loading.ts";

const MIB = 1024 * 1024;
const LIMIT = 1000 * MIB;

async function accountOf(heapLimit = 4000 * MIB) {
  const use = { live: 100 * MIB, garbage: 0, heap: 0 };
  const queues = new Map<string, number>();
  const timers = new Set<() => void>();
  let now = 0;
  const account = new MemoryAccount();
  account.add({
    name: "queues",
    measure: (report) => queues.forEach((bytes, name) => report(bytes, "queue", name)),
  });
  await account.enforce({
    limit: LIMIT,
    clock: { monotonic: () => now },
    timers: {
      after: (_, fire) => (timers.add(fire), { cancel: () => timers.delete(fire) }),
      stop() {},
    },
    process: {
      read: () => ({ resident: use.live + use.garbage, heap: use.heap, heapLimit }),
      collect() {},
      trim: () => Promise.resolve().then(() => void (use.garbage = 0)),
    },
    changed() {},
    trimFailed: assert.ifError,
  });
  /** Lets a minute pass, in which the account measures and finishes a cleanup. */
  const later = async () => {
    now += 60_000;
    for (const fire of [...timers]) if (timers.delete(fire)) fire();
    account.status();
    await new Promise((resolve) => setTimeout(resolve));
    return account.status()!.state;
  };
  const admits = (queue: string) => account.admits("queues", 1, "queue", queue);
  return { account, use, queues, timers, later, admits };
}

Deno.test("L1 garbage and caches are freed before anybody is refused", async () => {
  const { account, use, queues, later, admits } = await accountOf();
  queues.set("large", 50 * MIB);
  account.add({ name: "cache", measure() {}, drop: () => use.live = 100 * MIB });
  Object.assign(use, { live: 780 * MIB, garbage: 110 * MIB });
  account.grew(MIB);
  assert.ok(admits("large"), "the cleanup is still running");
  assert.equal(await later(), "normal");
});

Deno.test("L1 garbage that has filled the limit unnoticed is collected before anybody is refused", async () => {
  const { account, use, queues, later, admits } = await accountOf();
  queues.set("large", 50 * MIB);
  use.garbage = 1100 * MIB;
  account.grew(MIB);
  assert.ok(admits("large"));
  assert.equal(await later(), "normal");
});

Deno.test("L1 refusals do not wait for a cleanup while memory goes on growing", async () => {
  const { account, use, queues, admits } = await accountOf();
  queues.set("large", 50 * MIB);
  for (const mebibytes of [910, 960]) {
    use.live = mebibytes * MIB;
    account.grew(MIB);
  }
  assert.equal(admits("large"), false);
});

Deno.test("L1 no cache is dropped and no work is given up in the middle of the caller's work", async () => {
  const { account, use, later } = await accountOf();
  const calls = new Set<string>();
  const [drop, giveUp] = ["drop", "giveUp"].map((name) => () => void calls.add(name));
  account.add({ name: "holder", measure() {}, drop, giveUp });
  use.live = 990 * MIB;
  account.grew(MIB);
  assert.equal(calls.size, 0);
  await later();
  await later();
  assert.deepEqual([...calls].sort(), ["drop", "giveUp"]);
});

Deno.test("the states follow each other, and the large owner is refused before the small", async () => {
  const { account, use, queues, later, admits } = await accountOf();
  queues.set("large", 500 * MIB).set("small", MIB).set("tiny", 100);
  const seen = [];
  for (const mebibytes of [600, 750, 820, 860, 920, 1000, 1110, 990, 300]) {
    use.live = mebibytes * MIB;
    const state = await later();
    const slowed = account.restAfter(65_536) > 0;
    seen.push([state, slowed, ["large", "small", "tiny"].filter(admits).join()]);
    assert.equal(account.restAfter(1_000), 0);
    assert.ok(account.admitsReceiver("connections", 1, "client", "reader"));
  }
  assert.deepEqual(seen, [
    ["normal", false, "large,small,tiny"],
    ["short", false, "large,small,tiny"],
    ["slowing", true, "large,small,tiny"],
    ["refusing", true, "small,tiny"],
    ["refusing", true, "tiny"],
    ["full", true, "tiny"],
    ["full", true, ""],
    ["full", true, "tiny"],
    ["normal", false, "large,small,tiny"],
  ]);
});

Deno.test("no owner is refused while a larger one is admitted", async () => {
  const sizes = fc.array(fc.integer({ min: MIB, max: 200 * MIB }), { minLength: 10 });
  const property = fc.asyncProperty(sizes, fc.integer({ min: 851, max: 999 }), async (all, at) => {
    const { use, queues, later, admits } = await accountOf();
    [...new Set(all)].forEach((bytes) => queues.set(`${bytes}`, bytes));
    queues.set(`${300 * MIB}`, 300 * MIB);
    use.live = at * MIB;
    await later();
    const admitted = [...queues.values()].sort((a, b) => b - a).map((bytes) => admits(`${bytes}`));
    assert.equal(admitted[0], false);
    assert.deepEqual(admitted, admitted.toSorted());
  });
  await fc.assert(property, { seed: 27, numRuns: 50 });
});

for (const bytes of [30_000, 400_000]) {
  Deno.test(`L3 many sessions of ${bytes} bytes are refused together, and a small queue is not`, async () => {
    const { account, use, queues, later, admits } = await accountOf();
    queues.set("modest", 100_000);
    account.add({
      name: "sessions",
      measure(report) {
        for (let n = 0; n < 600 * MIB / bytes; n++) report(bytes, "client", `device-${n}`);
      },
    });
    use.live = 860 * MIB;
    await later();
    assert.equal(account.admits("sessions", 1, "client", "new"), false);
    assert.ok(admits("modest"));
    assert.deepEqual([...account.refused], [["sessions", 1]]);
  });
}

Deno.test("a full heap refuses work although resident memory is far below the limit", async () => {
  const { account, use, later } = await accountOf(200 * MIB);
  assert.equal(account.hasRoom(160 * MIB), false);
  assert.ok(account.hasRoom(160 * MIB, 0));
  use.heap = 150 * MIB;
  assert.equal(await later(), "full");
});

Deno.test("two reservations do not get the same room", async () => {
  const { account } = await accountOf();
  const reserve = () => account.reserve("answers", 500 * MIB, "client", "a");
  const first = reserve()!;
  assert.equal(account.holdings().owners[0].name, "a");
  assert.equal(reserve(), undefined);
  first.release();
  first.release();
  assert.ok(reserve());
  assert.equal(reserve(), undefined);
});

Deno.test("the timer runs only while memory is short or grows", async () => {
  const { use, timers, later } = await accountOf();
  assert.equal(timers.size, 0);
  use.live = 900 * MIB;
  await later();
  assert.ok(timers.size > 0);
  use.live = 200 * MIB;
  await later();
  assert.equal(timers.size, 0);
});

Deno.test("a start collects garbage near the limit, and seldom above the limit", () => {
  const load = (liveMib: number) => {
    let [live, garbage, peak, collections] = [100, 0, 0, 0];
    const limitGarbage = loadingCollector(LIMIT, () => (live + garbage) * MIB, () => {
      garbage = 0;
      collections++;
    });
    for (; live < liveMib; live++, garbage += 2) {
      peak = Math.max(peak, live + garbage);
      limitGarbage();
    }
    return { peak, collections };
  };
  assert.equal(load(250).collections, 0);
  assert.ok(load(900).peak < 1000);
  assert.ok(load(10_000).collections < 50);
});

Deno.test("L14 a backlog stops below the kept room, and a broker well below it notices nothing", async () => {
  const { account, use, queues, later, admits } = await accountOf();
  assert.ok(account.keepRoom(300 * MIB));
  queues.set("large", 50 * MIB);
  use.live = 590 * MIB;
  assert.equal(await later(), "normal");
  while (admits("large")) {
    use.live += 10 * MIB;
    await later();
  }
  assert.equal(use.live, 680 * MIB);
  assert.ok(admits("small"));
  assert.ok(account.reserveKept("checks", 300 * MIB, "logins"));
  assert.equal(await later(), "refusing", "a check lets no backlog into its room");
  assert.equal(account.reserveKept("checks", 300 * MIB, "logins"), undefined);
  assert.equal(account.keepRoom(334 * MIB), false);
  await later();
  assert.ok(admits("large"));
});

Deno.test("L14 a check in the kept room refuses nobody, and may pass the limit by a tenth", async () => {
  const { account, use, later } = await accountOf();
  account.keepRoom(300 * MIB);
  const check = () => account.reserveKept("checks", 300 * MIB, "logins");
  const first = check()!;
  use.live = 690 * MIB;
  assert.equal(await later(), "normal");
  first.release();
  use.live = 810 * MIB;
  assert.equal(await later(), "refusing");
  assert.equal(check(), undefined);
  use.live = 790 * MIB;
  assert.ok(check());
});

Deno.test("L14 a check does not pass the limit if the container is no larger", async () => {
  const { account, use, later } = await accountOf();
  account.keepRoom(300 * MIB, LIMIT);
  for (const [live, fits] of [[710, false], [690, true]] as const) {
    use.live = live * MIB;
    await later();
    assert.equal(account.reserveKept("checks", 300 * MIB, "logins") !== undefined, fits);
  }
});

Deno.test("a holder shrinks only where work would be refused, and nobody is refused for it", async () => {
  for (
    const [mebibytes, ofQueue, shrinks] of [
      [840, 50, false],
      [920, 0, false],
      [860, 50, true],
      [960, 0, true],
    ]
  ) {
    const { account, use, queues, later, admits } = await accountOf();
    let wanted = 0;
    account.add({
      name: "backlogs",
      measure: (report) => report(100 * MIB, "queue", "absent"),
      shrink: (bytes) => wanted = bytes,
    });
    queues.set("large", ofQueue * MIB);
    use.live = mebibytes * MIB;
    await later();
    await later();
    assert.equal(wanted > 0, shrinks, `at ${mebibytes} MiB`);
    assert.ok(wanted < 100 * MIB && admits("absent"));
  }
});
