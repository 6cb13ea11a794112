import assert from "node:assert/strict";
import type { Priority } from "../../../src/storage/contract.ts";
import type { Write } from "../../../src/storage/database/requests/messages.ts";
import { SessionWriteQueue } from "../../../src/storage/database/writes/session_queue.ts";

/** Groups before a connected write: four answering before each of four departed, four more before its own. */
const MOST_BEFORE = 24;

Deno.test("S135 a connected write waits for 24 groups at most, however much of the others comes", () => {
  const turns = new SessionWriteQueue();
  const push = (priority: Priority, count: number) => {
    for (let i = 0; i < count; i++) {
      turns.push({ write: {} as Write, clientId: undefined, answered() {} }, priority);
    }
  };
  push("connected", 1);
  for (let rounds = 0; rounds < 3; rounds++) {
    let before = 0;
    for (;; before++) {
      push("answering", 20);
      push("departed", 4);
      if (turns.next()!.priority === "connected") break;
    }
    assert.ok(before <= MOST_BEFORE, `${before} groups went before it`);
    if (rounds > 0) assert.equal(before, MOST_BEFORE);
    push("connected", 1);
  }
});

Deno.test("S134 the writes of disconnected clients do not pile up while new clients keep coming", () => {
  const turns = new SessionWriteQueue();
  let departed = 0;
  for (let round = 0; round < 2_000; round++) {
    for (let i = 0; i < 8; i++) {
      turns.push({ write: {} as Write, clientId: undefined, answered() {} }, "answering");
    }
    const { priority, group } = turns.next()!;
    if (priority === "departed") departed -= group.length;
    // Each client needs two answered writes, and one more when it disconnects.
    for (let i = 0; priority === "answering" && i < group.length / 2; i++, departed++) {
      turns.push({ write: {} as Write, clientId: undefined, answered() {} }, "departed");
    }
  }
  assert.ok(departed < 600, `${departed} writes wait`);
});
