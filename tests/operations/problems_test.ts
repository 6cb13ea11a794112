import assert from "node:assert/strict";
import { Recurrence } from "../../src/platform/time/recurrence.ts";
import { OperationsHouse } from "./house.ts";

Deno.test("failures that keep coming are one problem, and a burst does not last a minute", () => {
  const secondsOf = (failures: number[]) => {
    const recurrence = new Recurrence();
    let seconds = 0;
    for (let second = 0; second < 7_200; second++) {
      if (failures.includes(second)) recurrence.failed(second * 1_000);
      if (recurrence.lasts(second * 1_000)) seconds++;
    }
    return seconds;
  };
  assert.equal(secondsOf([0, 1, 2, 3]), 10);
  assert.equal(secondsOf([0, 3_600]), 10);
  assert.equal(secondsOf([0, 300, 301, 600, 900]), 5 + 600 + 605);
});

for (const cleanStart of [true, false]) {
  Deno.test(`a fight over a client id is listed and counted while it lasts, clean start ${cleanStart}`, async () => {
    await using ops = await OperationsHouse.open({ provider: "memory" });
    using clients = new DisposableStack();
    const options = { clientId: "recorder", cleanStart, properties: { sessionExpiry: 3_600 } };
    const connect = async () => clients.use((await ops.house.connect(options)).client);
    const problems = async () => (await ops.json("overview/status")).problems;
    for (let n = 0; n < 5; n++) await connect();
    assert.deepEqual(await problems(), []);
    await connect();
    assert.deepEqual(await problems(), [{
      kind: "client_id",
      severity: "warning",
      subject: "recorder",
      text: "Clients keep taking the client id “recorder” from each other. Give each its own id",
    }]);
    const labels = { kind: "client_id", severity: "warning" };
    assert.equal((await ops.scrape()).get("saguin_problems", labels), 1);
    await ops.house.time.leap(100_000);
    assert.deepEqual(await problems(), []);
  });
}
