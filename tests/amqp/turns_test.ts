import assert from "node:assert/strict";
import { DeferredWrite, Turns } from "../../src/amqp/declaring/turns.ts";
import { sleep } from "../support/wait.ts";

const adds = (object: string, writes = false, needs?: string) => ({ object, needs, writes });

for (
  const [what, stalled, next, places, overtakes] of [
    ["a transient queue overtakes another queue", adds("a", true), adds("b"), 2, true],
    ["a stored queue waits", adds("a", true), adds("b", true), 2, false],
    ["the same object waits", adds("a", true), adds("a"), 2, false],
    ["a binding waits for its source", adds("a", true), adds("b", false, "a"), 2, false],
    ["nothing overtakes a deletion", undefined, adds("b"), 2, false],
    ["nothing overtakes for the last place", adds("a", true), adds("b"), 1, false],
  ]
) {
  Deno.test(`S430 ${what}`, async () => {
    const turns = new Turns(() => places);
    const order = [];
    const stall = () => sleep(0).then(() => order.push("stalled"));
    if (stalled) turns.add({ ...stalled, attempt: () => new DeferredWrite(stall) });
    else turns.run(stall);
    const apply = () => order.push("next");
    turns.add({ ...next, attempt: () => next.writes ? new DeferredWrite(apply) : apply() });
    await turns.ended();
    assert.deepEqual(order, overtakes ? ["next", "stalled"] : ["stalled", "next"]);
  });
}

Deno.test("S430 an addition takes no place that an earlier one may need", async () => {
  const turns = new Turns(() => 2);
  const order = [];
  for (const object of ["a", "b"]) {
    const write = () => sleep(0).then(() => order.push(object));
    turns.add({ object, attempt: () => new DeferredWrite(write) });
  }
  await turns.add({ object: "c", attempt: () => order.push("c") });
  assert.deepEqual(order, ["a", "b", "c"]);
});
