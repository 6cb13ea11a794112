import assert from "node:assert/strict";
import { durable, subscribed, taken } from "../../support/clients.ts";
import { House } from "../../support/house.ts";
import { sleep, until } from "../../support/wait.ts";

Deno.test("the record of an expired session stays until its Will is stored, so a kill loses no Will", async () => {
  await using house = await House.open({ channels: "wills: {type: append, filter: wills/#}" });
  const will = { topic: "wills/d", payload: "gone", qos: 1, properties: { willDelay: 100 } };
  (await durable(house, "d", { expiry: 10, will })).client.close();
  await house.away("d");
  const gate = house.faults.hold("submit");
  await house.time.pass(11_000);
  await until("the Will to reach the store", () => gate.waiting === 1);
  await sleep(50);
  await house.settled();
  assert.equal(house.rows("SELECT 1 FROM sessions").length, 1);

  await using next = await house.killed();
  using reader = await next.client();
  await subscribed(reader, "wills/#");
  await taken(reader, "wills/d", "gone");
});
