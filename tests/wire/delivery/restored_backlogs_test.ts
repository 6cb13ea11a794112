/** A backlog beyond `session_queue_bytes`, through a stop and a kill. */
import assert from "node:assert/strict";
import { durable, published, subscribed, taken } from "../../support/clients.ts";
import { type House, overBoth, text } from "../../support/house.ts";

const LIMITED = { limits: "session_queue_bytes: 1MiB", snapshots: true };
/** So many messages fit the limit. */
const FITTING = 20;

async function send(house: House, from: number, to: number) {
  using writer = await house.client({ clientId: "camera" });
  for (let i = from; i < to; i++) await published(writer, "x", `${i}`.padEnd(50_000), { qos: 1 });
}

async function reader(house: House) {
  return (await durable(house, "reader", { expiry: 86_400, keepAlive: 0 })).client;
}

async function lagging(house: House, filter: string, count = 60) {
  const client = await reader(house);
  await subscribed(client, filter);
  await send(house, 0, count);
  return client;
}

/** The broker counts its checks, which come every five seconds. */
async function wait(house: House, ms: number) {
  for (; ms > 0; ms -= 5_000) await house.time.leap(5_000);
}

function dropped({ counters }: House) {
  return counters.sessionDeliveriesDropped.get("session_queue_full") +
    counters.sharesDropped.get("backlog_full");
}

async function getsAll(house: House, count: number, silentMs = 0) {
  using client = await reader(house);
  await house.settled();
  await wait(house, silentMs);
  assert.equal(dropped(house), 0);
  for (let i = 0; i < count; i++) assert.equal(Number(text(await taken(client, "x"))), i);
  assert.equal(house.broker.context.bursts.bytes, 0);
}

for (const [who, filter] of [["session", "x"], ["share", "$share/g/x"]]) {
  overBoth(`a lagging ${who} loses nothing through two stops`, LIMITED, async (house) => {
    using _client = await lagging(house, filter);
    await house.restart();
    await send(house, 60, 65);
    await house.restart();
    await send(house, 65, 70);
    await wait(house, 120_000);
    await getsAll(house, 70, 60_000);
  });

  overBoth(`a lagging ${who} loses nothing through a kill`, LIMITED, async (house) => {
    using _client = await lagging(house, filter);
    await using next = await house.killed();
    await send(next, 60, 130);
    await wait(next, 20_000);
    await getsAll(next, 130);
  }, ["sqlite"]);

  overBoth(`a lagging ${who} loses nothing through a slow stop`, LIMITED, async (house) => {
    using _client = await lagging(house, filter);
    await house.broker.stopSessions();
    await wait(house, 30_000);
    assert.equal(dropped(house), 0);
  }, ["memory"]);

  overBoth(`a restored ${who} keeps its backlog while nothing arrives`, LIMITED, async (house) => {
    using _client = await lagging(house, filter);
    await house.restart();
    await wait(house, 1_000_000);
    await getsAll(house, 60);
  }, ["memory"]);

  for (const [more, waitMs] of [[1, 910_000], [50, 40_000]]) {
    overBoth(
      `a restored ${who} that stays away and gets ${more} more returns to its limit`,
      LIMITED,
      async (house) => {
        using _client = await lagging(house, filter);
        await house.restart();
        await send(house, 60, 60 + more);
        await wait(house, waitMs);
        await send(house, 200, 205);
        // A share's limit does not count what its member has in flight.
        assert.ok(house.logLength() <= 1.6 * FITTING, `${house.logLength()} are kept`);
        assert.equal(house.broker.context.bursts.bytes, 0);
      },
      ["memory"],
    );
  }
}
