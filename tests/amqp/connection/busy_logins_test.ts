/** A login that the broker cannot check is never called wrong. */
import assert from "node:assert/strict";
import type { LoginOutcome } from "../../../src/amqp/connection/login.ts";
import { PasswordChecker } from "../../../src/auth/password_checker.ts";
import { PasswordFile } from "../../../src/auth/password_file.ts";
import type { RequestHead } from "../../../src/listeners/request_head.ts";
import { decide } from "../../../src/operations/access.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { AmqpClient } from "../support/client.ts";
import { AmqpHouse } from "../support/house.ts";

for (const end of ["a busy answer", "the timeout", "a stop"]) {
  Deno.test(`A96 a login that waits gets 320 at ${end}`, async () => {
    const asked = Promise.withResolvers<void>();
    const answer = Promise.withResolvers<LoginOutcome>();
    const answerBusy = () => answer.resolve({ admitted: false, why: "busy" });
    const login = () => (asked.resolve(), answer.promise);
    await using house = await AmqpHouse.open({ access: { login }, limits: "connect_timeout: 10s" });
    using client = await AmqpClient.open(house.port);
    await client.call(amqp.HEADER, "start");
    await client.send(amqp.startOk({}));
    await asked.promise;
    if (end === "the timeout") await house.time.pass(10_000);
    const restarted = end === "a stop" && house.restart();
    answerBusy();
    await client.expectClose(320);
    await restarted;
  });
}

Deno.test("an operator gets 503 while too many passwords wait", async () => {
  const fields: RequestHead["fields"] = new Map([["authorization", [`Basic ${btoa("ann:pw")}`]]]);
  const decision = await decide(
    { fields } as RequestHead,
    "/api/overview",
    { kind: "tcp", certificate: undefined },
    { operators: new PasswordFile("operators", new Map(), false), staysOpen: () => false },
    new PasswordChecker({ checks: 0 }),
  );
  assert.equal(!decision.served && decision.status, 503);
});
