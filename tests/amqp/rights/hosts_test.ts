import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_TOPICS, RightsSite } from "../support/site.ts";

Deno.test("a further virtual host admits only users with a rule for it, and only to that rule's names", async () => {
  await using site = await RightsSite.start({
    clerk: [{ amqp: "orders", vhost: "shop", allow: ["configure"] }],
    stranger: [ALL_TOPICS],
  });
  await site.addHost("shop");
  await site.does("clerk@shop", amqp.queueDeclare(1, "orders"));
  assert.equal(await site.attempt("clerk@shop", amqp.queueDeclare(1, "wages")), 403);
  await assert.rejects(site.amqp("stranger@shop"), /no amqp rule names this vhost/);
});
