import assert from "node:assert/strict";
import { DutyCycle } from "../../src/listeners/tls/duty_cycle.ts";

/** Keeps the event loop for so long. */
function compute(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}

Deno.test("steps run in order, one a turn, and others get as long after each", async () => {
  let now = 0;
  const cycle = new DutyCycle(() => now);
  const order: string[] = [];
  let others = 0;
  const other = setInterval(() => {
    order.push("other");
    others++;
  }, 1);
  const results = await Promise.all(
    [0, 1, 2, 3, 4].map((i) =>
      cycle.run(() => {
        order.push(`step ${i}`);
        now += 8;
        return i;
      })
    ),
  );
  clearInterval(other);
  assert.deepEqual(results, [0, 1, 2, 3, 4]);
  const steps = order.flatMap((what, at) => what === "other" ? [] : [at]);
  assert.deepEqual(steps.map((at) => order[at]), results.map((i) => `step ${i}`));
  for (const [i, at] of steps.entries()) {
    if (i > 0) assert.ok(at - steps[i - 1] > 1, `nobody came between: ${order.join(", ")}`);
  }
  assert.ok(others >= 4);
});

Deno.test("a step that comes while the loop is owed its half waits for it", async () => {
  const cycle = new DutyCycle();
  const computed = await cycle.run(() => {
    compute(30);
    return performance.now();
  });
  const next = await cycle.run(() => performance.now());
  assert.ok(next - computed > 15, `it waited ${next - computed} ms`);
});

Deno.test("a step that throws costs its own caller, and the next one runs", async () => {
  const cycle = new DutyCycle();
  const failed = cycle.run(() => {
    throw new Error("ours");
  });
  const after = cycle.run(() => "next");
  await assert.rejects(failed, /ours/);
  assert.equal(await after, "next");
});

/** Handshakes with a clock that only the test moves. */
function clients() {
  const rig = { now: 0, order: [] as string[] };
  const cycle = new DutyCycle(() => rig.now);
  const step = (name: string) => cycle.run(() => rig.order.push(name));
  const begin = (name: string) => cycle.begin(() => rig.order.push(name), () => name === "gone");
  return Object.assign(rig, { step, begin });
}

Deno.test("begun handshakes go first, but cannot keep new ones out", async () => {
  const { begin, step, order } = clients();
  await Promise.all([begin("a"), begin("b"), ...[..."123456"].map(step)]);
  assert.equal(order.join(""), "1234a56b");
});

Deno.test("the newest client goes first while others have waited too long", async () => {
  const rig = clients();
  const crowd = [..."abc"].map(rig.begin);
  rig.now += 5_000;
  await Promise.all(crowd);
  await rig.step("-");
  await Promise.all([..."def"].map(rig.begin));
  assert.equal(rig.order.join(""), "cba-def");
});

Deno.test("a client that has timed out costs no handshake, and shows overload", async () => {
  const { begin, order } = clients();
  const begun = await Promise.all(["gone", "a", "gone", "b"].map(begin));
  assert.deepEqual(begun, [false, true, false, true]);
  assert.deepEqual(order, ["b", "a"]);
});

Deno.test("a turn that other work has delayed takes several steps", async () => {
  const rig = clients();
  const first = rig.step("1").then(() => setTimeout(() => rig.order.push("-"), 0));
  const rest = [rig.step("2"), ...[..."abc"].map(rig.begin)];
  rig.now += 40;
  await Promise.all([first, ...rest]);
  assert.equal(rig.order.join(""), "12ab-c");
});
