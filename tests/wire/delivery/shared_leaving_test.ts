/** The members of a shared subscription leave while other writes of their group are under way. */
import assert from "node:assert/strict";
import {
  durable,
  durableOn,
  published,
  readerOn,
  subscribed,
  taken,
} from "../../support/clients.ts";
import { type House, testsWith } from "../../support/house.ts";
import { encodeDisconnect } from "../../support/mqtt_bytes.ts";
import { until } from "../../support/wait.ts";
import type { WireClient } from "../../support/wire.ts";

const test = testsWith({});
const GROUP = "$share/g/t";

function member(house: House, clientId: string): Promise<WireClient> {
  return durableOn(house, clientId, GROUP);
}

async function endSession(house: House, client: WireClient, clientId: string): Promise<void> {
  await client.send(encodeDisconnect({ properties: { sessionExpiry: 0 } }));
  await until(`${clientId} to end`, () => house.broker.sessions.get(clientId)?.ended !== false);
}

async function assertGroupIsGone(house: House): Promise<void> {
  await house.settled();
  const [provider] = house.providers.values();
  assert.deepEqual((await provider.sessions().load()).groups, []);
  assert.equal(house.broker.shares.get(GROUP), undefined);
  assert.deepEqual(house.log.lines.filter(({ level }) => level === "error"), []);
}

test("D9.36 a group ends if a member's session is replaced while the other's ends", async (house) => {
  using ending = await member(house, "ending");
  using _replaced = await member(house, "replaced");
  const write = house.faults.hold("sessions.begin");
  const connecting = durable(house, "replaced", { cleanStart: true });
  await until("the replacement's write", () => write.waiting === 1);
  await endSession(house, ending, "ending");
  write.open();
  using _fresh = (await connecting).client;
  await assertGroupIsGone(house);
});

test("D9.36 a group ends if a member's session is replaced before the other's end is stored", async (house) => {
  // The end of this session waits for the lock of another group.
  using ending = await member(house, "ending");
  await subscribed(ending, "$share/a/t");
  using _replaced = await member(house, "replaced");
  const unlock = await house.broker.shares.lock(["$share/a/t"]);
  await endSession(house, ending, "ending");
  using _fresh = (await durable(house, "replaced", { cleanStart: true })).client;
  unlock();
  await assertGroupIsGone(house);
});

const DEPARTURES = {
  "unsubscribes": async (_house: House, client: WireClient) => {
    await client.unsubscribe({ packetId: 9, filters: [GROUP] });
    assert.equal((await client.next()).type, "unsuback");
  },
  "ends its session": (house: House, client: WireClient) => endSession(house, client, "last"),
};

for (const [how, leave] of Object.entries(DEPARTURES)) {
  test(`D9.36 it is no error if the last durable member ${how} before a write`, async (house) => {
    using last = await member(house, "last");
    using guest = await readerOn(house, "guest", GROUP);
    using writer = await house.client({ clientId: "writer" });
    const write = house.faults.hold("sessions.change");
    for (const payload of ["one", "two"]) await published(writer, "t", payload);
    for (const client of [last, guest]) await taken(client, "t");
    await until("the writes of the member and of the group", () => {
      void house.broker.context.drain.flush("connected");
      return write.waiting === 2;
    });
    await leave(house, last);
    await guest.disconnect();
    await house.away("guest");
    write.open();
    await assertGroupIsGone(house);
  });
}

test("a member that is being replaced is given no message that it could lose", async (house) => {
  using replaced = await member(house, "replaced");
  using writer = await house.client({ clientId: "writer" });
  await published(writer, "t", "before");
  await replaced.expectPublish("t", "before");
  await (await member(house, "other")).disconnect();
  await house.away("other");
  const write = house.faults.hold("sessions.end");
  const connecting = house.client({ clientId: "replaced" });
  await until("the return of its message", () => write.waiting === 1);
  await published(writer, "t", "meanwhile");
  write.open();
  using _fresh = await connecting;
  using other = (await durable(house, "other")).client;
  for (const payload of ["before", "meanwhile"]) await taken(other, "t", payload);
});
