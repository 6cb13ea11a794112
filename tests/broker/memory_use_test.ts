import assert from "node:assert/strict";
import { countSessions } from "../../src/broker/memory_use.ts";
import { memory } from "../../src/platform/memory/account.ts";

Deno.test("a closing connection does not count as holding endless memory", () => {
  const sessions = [Infinity, 100].map((buffered) => ({
    clientId: `${buffered}`,
    user: "",
    durable: false,
    subscriptions: new Map(),
    will: { armed: undefined },
    link: { buffered },
  }));
  countSessions(sessions, () => 7);
  assert.equal(memory.holdings().holders.find(({ name }) => name === "deliveries")!.bytes, 114);
});
