/** Work that no client waits for fails or deletes data. The log says so, and the broker goes on. */
import assert from "node:assert/strict";
import { RETAINED, StorageFailure } from "../../../src/storage/contract.ts";
import { durable, left, published, readerOn, subscribed, taken } from "../../support/clients.ts";
import { House, overBoth } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const NEVER_PINGS = { keepAlive: 0 };

/** Lets time pass until the broker has logged `msg`. */
function said(house: House, msg: string, stepMs = 1_000) {
  return until(msg, async () => {
    await house.time.pass(stepMs);
    return house.lines(msg).length > 0;
  });
}

overBoth("a failed removal of delivered broadcasts is tried again", {}, async (house) => {
  using reader = (await durable(house, "reader", NEVER_PINGS)).client;
  using writer = await house.client(NEVER_PINGS);
  await subscribed(reader, "t");
  house.faults.refuse("log.removeMany", "failed", 1);
  await published(writer, "t", "x");
  await taken(reader, "t", "x");
  await said(house, "cannot remove delivered messages from the broadcast log");
  await until("the row to go", async () => {
    await house.time.pass(1_000);
    return house.rows("SELECT * FROM records").length === 0;
  });
}, ["sqlite"]);

overBoth(
  "a hung member keeps the messages that storage could not give back to its group",
  { broker: "share: {ack_timeout: 8s}" },
  async (house) => {
    using hung = (await durable(house, "hung", NEVER_PINGS)).client;
    using writer = await house.client(NEVER_PINGS);
    await subscribed(hung, "$share/g/t");
    await published(writer, "t", "job");
    await hung.expectPublish("t", "job");
    house.faults.refuse("sessions.end");
    await said(house, "cannot take messages from a hung member; they stay in its session");
    house.faults.clear();
    using back = (await durable(house, "hung")).client;
    await taken(back, "t", "job");
  },
);

overBoth(
  "a group whose position cannot be removed goes on from it",
  { channels: "log: {type: append}", limits: "max_session_expiry: 1m" },
  async (house) => {
    using writer = await house.client(NEVER_PINGS);
    const member = await readerOn(house, "member", "$share/g/log/#");
    await left(member);
    await published(writer, "log/t", "waits");
    house.faults.refuse("log.dropPosition");
    await said(house, "cannot remove the position of a group", 30_000);
    house.faults.clear();
    using next = await readerOn(house, "next", "$share/g/log/#");
    await taken(next, "log/t", "waits");
  },
);

Deno.test("a database file with a second name is warned of", async () => {
  await using house = await House.open({ provider: "sqlite" });
  const warnings = () => house.log.lines.filter(({ msg }) => msg.includes("has a hard link"));
  assert.equal(warnings().length, 0);
  Deno.linkSync(house.database, `${house.database}.other`);
  await house.restart();
  assert.equal(warnings().length, 1);
});

overBoth(
  "a subscriber whose retained values cannot be read gets later messages",
  {},
  async (house) => {
    using writer = await house.client();
    await published(writer, "t/a", "old", { retain: true });
    const store = house.providers.get("store")!.latest(RETAINED);
    store.scan = () => ({ next: () => Promise.reject(new StorageFailure("failed", "unreadable")) });
    using reader = await readerOn(house, "reader", "t/#");
    await said(house, "cannot serve retained values to a subscriber", 0);
    await published(writer, "t/b", "new");
    await taken(reader, "t/b", "new");
  },
);

Deno.test("without delay_deletions, a new channel warns of the retained values that it will delete", async () => {
  await using house = await House.open({ provider: "sqlite", delayDeletions: false });
  using writer = await house.client();
  await published(writer, "values/a", "old", { retain: true });
  house.change({ channels: "values: {type: latest, retention_period: 1m}" });
  await house.restart(120_000);
  const [line] = house.lines(
    "a channel deletes retained values that are past its retention_period",
  );
  assert.deepEqual(line.fields, { channel: "values", values: 1 });
});
