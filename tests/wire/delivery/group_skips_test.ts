/** Records of an append channel that a group skips: those that are too large, and those that are too old. */
import assert from "node:assert/strict";
import { durable, durableOn, left, published, subscribed, taken } from "../../support/clients.ts";
import { gets, lagOf, member, written } from "../../support/groups.ts";
import { type House, overBoth, property, testsWith } from "../../support/house.ts";
import { until } from "../../support/wait.ts";

const CONFIG = { snapshots: true, channels: "log:\n  type: append" };
const test = testsWith(CONFIG);
const GROUP = "$share/g/log/x";
const LARGE = "x".repeat(1_000);
const HELD =
  "delivery to a group is paused, because the ACL or the Maximum Packet Size keeps the next record from every connected member";

async function smallMember(house: House, filter: string, expiry: number, qos = 1) {
  const properties = { maximumPacketSize: 500 };
  const client = await durableOn(house, "small", filter, { qos, expiry, keepAlive: 0, properties });
  return client;
}

async function writtenToExpire(house: House, payload: string, messageExpiry: number) {
  using writer = await house.client({ clientId: "" });
  await published(writer, "log/x", payload, { properties: { messageExpiry } });
}

const unfit = ({ counters }: House) => counters.sessionDeliveriesDropped.get("no_shared_member");
const expired = ({ counters }: House) => counters.sharesDropped.get("expired");

for (const [filter, qos] of [[GROUP, 0], [GROUP, 1], ["$share/g:ordered/log/x", 1]] as const) {
  test(`clean sessions skip and count a record that fits none of them (${filter}, QoS ${qos})`, async (house) => {
    using small = await smallMember(house, filter, 0, qos);
    await written(house, "log/x", "1", LARGE, "2");
    await gets(small, "1", "2");
    assert.equal(unfit(house), 1);
    await house.restart();
    using large = await member(house, "large", filter);
    await written(house, "log/x", "3");
    await gets(large, "3");
  });
}

test("a record waits for a clean member that fits and is busy", async (house) => {
  using large = await member(house, "large", GROUP, { window: 1 });
  await written(house, "log/x", "1");
  const { packetId } = await large.expectPublish("log/x", "1");
  using _small = await smallMember(house, GROUP, 0);
  await written(house, "log/x", LARGE);
  await large.puback(packetId);
  await gets(large, LARGE);
  assert.equal(unfit(house), 0);
});

test("a durable member that is away keeps a large record", async (house) => {
  await left(await member(house, "large", GROUP, { expiry: 600 }));
  using _small = await smallMember(house, GROUP, 0);
  await written(house, "log/x", LARGE);
  await until("the group to wait", () => house.lines(HELD).length === 1);
  await house.restart();
  using large = (await durable(house, "large")).client;
  await gets(large, LARGE);
  assert.equal(unfit(house), 0);
});

test("the group goes on when its last durable member unsubscribes", async (house) => {
  using stored = await smallMember(house, GROUP, 600);
  await written(house, "log/x", LARGE, "behind");
  using clean = await house.client({ clientId: "b", properties: { maximumPacketSize: 500 } });
  await subscribed(clean, GROUP);
  await until("the group to wait", () => house.lines(HELD).length === 1);
  await stored.unsubscribe({ filters: [GROUP] });
  await gets(clean, "behind");
  assert.equal(unfit(house), 1);
});

test("a group skips an expired record, which stays in the channel", async (house) => {
  await left(await member(house, "a", GROUP, { expiry: 600 }));
  await writtenToExpire(house, "stale", 10);
  await writtenToExpire(house, "fresh", 60);
  await house.restart(10_000);
  using back = (await durable(house, "a")).client;
  assert.equal((await taken(back, "log/x", "fresh")).properties.messageExpiry, 50);
  assert.equal(expired(house), 1);
  assert.equal(house.broker.routes.channel("log")!.store.floor(), 1);
});

test("a group that waits at a record goes on when it expires", async (house) => {
  using small = await smallMember(house, GROUP, 600);
  await writtenToExpire(house, LARGE, 10);
  await written(house, "log/x", "behind");
  await until("the group to wait", () => house.lines(HELD).length === 1);
  await house.time.pass(10_000);
  await gets(small, "behind");
  assert.equal(expired(house), 1);
});

overBoth(
  "a group skips what is older than expires_after",
  { ...CONFIG, broker: "share: {expires_after: 20s}" },
  async (house) => {
    await left(await member(house, "a", GROUP));
    await written(house, "log/x", "1", "2");
    await writtenToExpire(house, "3", 3_600);
    await house.time.pass(1_000);
    await written(house, "log/x", "4");
    await house.time.pass(19_000);
    using back = await member(house, "a", GROUP);
    await gets(back, "4");
    assert.equal(expired(house), 3);
    assert.equal(lagOf(house, GROUP)!.records, 0);
  },
);

overBoth(
  "with deliver_expired a group gets every record, and still no expired broadcast",
  { ...CONFIG, broker: "share: {expires_after: 20s, deliver_expired: true}" },
  async (house) => {
    await left(await member(house, "a", "$share/g/+/x", { expiry: 600 }));
    await written(house, "plain/x", "broadcast");
    await writtenToExpire(house, "expired", 10);
    await written(house, "log/x", "old");
    await house.time.pass(30_000);
    using back = (await durable(house, "a")).client;
    const first = await taken(back, "log/x", "expired");
    assert.equal(first.properties.messageExpiry, undefined);
    assert.equal(property(first, "saguin-expires").length, 1);
    await gets(back, "old");
  },
);
