/** A reload gives no known user the rights that come from having no rule. */
import assert from "node:assert/strict";
import * as amqp from "../support/amqp_bytes.ts";
import { ALL_NAMES, boundQueue, RightsSite } from "../support/site.ts";

Deno.test("R15 a user whose last topic rule is removed by a reload cannot bind every topic", async () => {
  await using site = await RightsSite.start({
    app: [{ topic: "home/#", allow: ["read"] }],
    bare: [],
  });
  await site.broker.line(/implicit AMQP rights.* role=bare .*implicit_amqp_rights: refuse/);
  for (let reloads = 0; reloads < 2; reloads++) {
    await site.reload({ app: [], bare: [] });
    assert.equal(await site.attempt("app", ...boundQueue("q", "secret.#")), 403);
    await site.does("bare", ...boundQueue("all", "#"));
  }
  await site.broker.line(/a reload does not give.* user=app/);
  await site.crash();
  await site.does("app", ...boundQueue("q", "secret.#"));
});

Deno.test("R15 removing the last amqp rule of a user or of the file by a reload opens no queue", async () => {
  const orders = { amqp: "orders", allow: ["write"] };
  await using site = await RightsSite.start({ root: [ALL_NAMES], app: [orders], bare: [] });
  await site.does("root", amqp.queueDeclare(1, "payroll"));
  for (const root of [[ALL_NAMES], []]) {
    await site.reload({ root, app: [], bare: [] });
    assert.equal(await site.attempt("app", amqp.queueDeclare(1, "new")), 403);
    for (const user of ["app", "bare"]) {
      assert.equal(await site.attempt(user, amqp.get(1, "payroll")), 403);
    }
    await site.does("bare", amqp.queueDeclare(1, "own"));
  }
  await site.reload({ root: [], app: [ALL_NAMES], bare: [] });
  await site.does("app", amqp.get(1, "payroll"));
});
