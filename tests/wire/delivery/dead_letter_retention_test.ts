/** How long the dead letters of a queue are kept. */
import assert from "node:assert/strict";
import { durable, published, subscribed } from "../../support/clients.ts";
import { type House, overBoth, property } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const HOUR_MS = 3_600_000;
const channels = `
jobs:
  type: queue
  filter: jobs/#
  job_expires_after: 30h
  dlq_retention_period: 10h
`;

function letters({ providers }: House) {
  const store = [...providers.values()][0].append("jobs__dlq");
  return { died: store.next() - 1, kept: store.next() - store.floor() };
}

/** Lets the hours pass one by one, with the sweep of each. */
async function pass(house: House, hours: number): Promise<void> {
  for (let hour = 0; hour < hours; hour++) {
    await house.time.leap(HOUR_MS);
    await house.settled();
  }
}

for (const hasReader of [false, true]) {
  const name = `a dead letter's retention counts from its death${
    hasReader ? ", with a reader" : ""
  }`;
  overBoth(name, { channels, snapshots: true }, async (house) => {
    if (hasReader) {
      using absent = (await durable(house, "absent", { expiry: 604_800 })).client;
      await subscribed(absent, "jobs/__dlq/other");
    }
    for (const job of ["a", "b"]) {
      using office = await house.client();
      // A job's own header of that name decides nothing.
      const userProperties = [["saguin-dlq-at", "2001-01-01T00:00:00.000Z"]];
      await published(office, `jobs/${job}`, "print", { properties: { userProperties } });
      await pass(house, 4);
    }
    await pass(house, 28);
    await until("both deaths", () => letters(house).died === 2);
    assert.equal(letters(house).kept, 2);
    await house.restart(2 * HOUR_MS);
    assert.equal(letters(house).kept, 2);
    using reader = await house.client();
    await subscribed(reader, "jobs/__dlq/a");
    assert.deepEqual(
      property(await reader.expectPublish("jobs/__dlq/a"), "saguin-dlq-reason"),
      ["expired"],
    );
    await pass(house, 5);
    await until("the first letter to go", () => letters(house).kept === 1);
    await pass(house, 4);
    await until("the second letter to go", () => letters(house).kept === 0);
  });
}
