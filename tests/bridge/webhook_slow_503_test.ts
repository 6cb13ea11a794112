import assert from "node:assert/strict";
import { Receiver } from "./receiver.ts";
import { BridgeSite, numbered, publish } from "./sites.ts";

Deno.test("a batch shrinks when the receiver gives up on it with a late 503", async () => {
  using receiver = new Receiver();
  receiver.answer = () => 503;
  await using site = await BridgeSite.start({ bridges: { hook: receiver.webhook(["t/#"]) } });
  const lines = numbered(13, (n) => `t/a=${n}`);
  await publish(site, ...lines);
  receiver.answer = ({ records }, response) => {
    if (records.length <= 6) return 200;
    setTimeout(() => response.writeHead(503).end(), 400);
  };
  assert.deepEqual(await receiver.upTo(...lines), lines);
});
