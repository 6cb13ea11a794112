/** Readers share the records that were read ahead, within one limit for all. */
import assert from "node:assert/strict";
import { eraseTopics } from "../../../src/broker/channels/erasing.ts";
import { ReadAhead, readAhead } from "../../../src/broker/read_ahead.ts";
import { RETAINED } from "../../../src/storage/contract.ts";
import { published, subscribed, taken } from "../../support/clients.ts";
import { type House, testsWith } from "../../support/house.ts";

const CHANNELS = { channels: "events: {type: append}" };
const test = testsWith(CHANNELS);
const RECORDS = 60;
const payloadOf = (n: number) => `${n}`.padEnd(4_000, "x");
const providerOf = (house: House) => house.providers.values().next().value!;

async function fill(house: House): Promise<void> {
  using writer = await house.client();
  for (let n = 0; n < RECORDS; n++) await published(writer, `events/${n}`, payloadOf(n));
}

test("readers of the same records share a page, and all pages keep within the limit", async (house) => {
  await fill(house);
  const store = providerOf(house).append("events");
  const limit = 200_000;
  const pages = new ReadAhead(limit);
  const take = (from: number, filters = ["events/#"]) =>
    pages.take({ store, from, filters, records: 256, bytes: 1 << 20 });
  const [first, second] = await Promise.all([take(1), take(1)]);
  assert.ok(first === second && first === await take(5));
  const others = await Promise.all(
    Array.from({ length: 40 }, (_, n) => take(1, ["events/#", `own/${n}`])),
  );
  assert.ok(pages.bytes <= limit && first.dropped, `${pages.bytes} bytes are held`);
  for (const page of [first, first, first, ...others]) pages.release(page);
  assert.equal(pages.bytes, 0);
});

test("a reader whose page is dropped misses nothing, and no reader gets an erased record from a page", async (house) => {
  await fill(house);
  const slow = { properties: { receiveMaximum: 1 } };
  using first = await house.client({ clientId: "first", ...slow });
  await subscribed(first, "events/#");
  for (let n = 0; n < 10; n++) {
    await taken(first, `events/${n}`, payloadOf(n));
    if (n % 3 === 0) readAhead.shrink(0);
  }
  await first.expectPublish("events/10");
  using waiting = await house.client({ clientId: "waiting", ...slow });
  await subscribed(waiting, "events/#");
  await waiting.expectPublish("events/0");
  assert.ok(readAhead.bytes > 0);
  await eraseTopics(
    house.broker.channels,
    providerOf(house).latest(RETAINED),
    "events/30",
  );
  using second = await house.client({ clientId: "second", ...slow });
  await subscribed(second, "events/#");
  for (let n = 0; n < RECORDS; n++) {
    if (n !== 30) await taken(second, `events/${n}`, payloadOf(n));
  }
});

test("all readers of a large stored payload get the same bytes", async (house) => {
  using writer = await house.client();
  const large = "x".repeat(100_000);
  await published(writer, "events/large", large);
  await published(writer, "firmware/large", large, { retain: true });
  const [log, values] = [providerOf(house).append("events"), providerOf(house).latest(RETAINED)];
  const pages = [await log.readFrom(1, 9, 1e6), await log.readMatching(1, ["events/+"], 9, 1e6)];
  const scans = await Promise.all(
    ["firmware/#", "+/large"].map((filter) => values.scan(filter, 0, false).next(9)),
  );
  for (const lists of [pages.map((page) => page.belowFloor ? [] : page.records), scans]) {
    const [one, other] = lists.map(([{ message }]) => message.payload);
    assert.ok(one.buffer === other.buffer && new TextDecoder().decode(one) === large);
  }
});
