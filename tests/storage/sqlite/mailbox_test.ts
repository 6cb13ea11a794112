import assert from "node:assert/strict";
import type { Message } from "../../../src/storage/record.ts";
import { Mailbox } from "../../../src/storage/sqlite/messaging/mailbox.ts";
import { Sleep, Spin } from "../../../src/storage/sqlite/messaging/short_wait.ts";
import { sleep } from "../../support/wait.ts";
import { appendRow, inTempDir, message, publish, withProvider } from "./support/provider.ts";

const pack = (text: string, bytes = 3) => ({
  rows: 1,
  text,
  buffer: new Uint8Array(bytes).fill(7).buffer,
});

Deno.test("a mailbox takes one group that fits, and only while the writer is at it", () => {
  const writer = new Mailbox();
  const loop = new Mailbox(writer.memory);
  assert.equal(loop.put(pack("early")), false);
  writer.open();
  assert.equal(loop.put(pack("large", writer.memory.byteLength)), false);
  assert.equal(loop.put(pack("half a pair \ud800")), false);
  assert.equal(loop.put(pack("\ufeffküche/🌡")), true);
  assert.equal(loop.put(pack("second")), false);
  loop.posted(1);
  assert.deepEqual(writer.take(0, 0), pack("\ufeffküche/🌡"));
  writer.open();
  assert.equal(writer.take(1, 0), undefined);
  assert.equal(loop.put(pack("late")), false);
});

Deno.test("a writer's answer is a message unless the loop waits for it at the mailbox", () => {
  const writer = new Mailbox();
  const loop = new Mailbox(writer.memory);
  const answer = { offsets: Float64Array.of(1), counters: [] };
  writer.open();
  assert.equal(loop.put(pack("one")), true);
  assert.equal(writer.reply(answer), false);
  assert.equal(loop.answer("spin"), undefined);
  assert.equal(loop.answer("sleep"), undefined);
  assert.equal(writer.reply(answer), false);
  assert.deepEqual(writer.take(0, 0), pack("one"));
});

for (const Wait of [Spin, Sleep]) {
  Deno.test(`a ${Wait.name} that times out becomes rare, and comes back when it succeeds`, () => {
    const wait = new Wait(0.1);
    const words = new Int32Array(new SharedArrayBuffer(4));
    const waitsOf = (chances: number, value: number) =>
      Array.from({ length: chances }).filter(() =>
        wait.worthwhile() && (wait.while(words, 0, value), true)
      ).length;
    assert.equal(waitsOf(200, 0), 9);
    waitsOf(65, 1);
    assert.equal(waitsOf(100, 1), 100);
  });
}

Deno.test("occasional publishes get their own offsets or refusals, beside other writes", () =>
  inTempDir((file) =>
    withProvider(file, [{ channel: "log", kind: "append" }], async ({ provider }) => {
      const store = provider.append("log");
      let refusals = 0;
      for (let round = 0; refusals < 5; round++) {
        const next = store.next();
        const row = appendRow(
          store,
          message("t", new Uint8Array(20_000), { clientId: `${round}` }),
        );
        const failure = await publish(provider, row);
        if (failure === undefined) assert.deepEqual([row.offset, store.next()], [next, next + 1]);
        else assert.deepEqual([failure.kind, store.next(), ++refusals], ["full", next, refusals]);
        const position = { reader: "bridge:b", offset: next, expiry: 0, lastSeen: 0n };
        if (round % 5 === 0) await store.savePosition(position, "connected");
        await sleep(5);
      }
      assert.ok(store.next() > 20);
    }, { maxBytes: 1024 * 1024, reserveBytes: 64 * 1024 })
  ));

Deno.test("a client that waits for each answer gets its own offsets, beside other writes", () =>
  inTempDir((file) =>
    withProvider(file, [{ channel: "log", kind: "append" }], async ({ provider }) => {
      const store = provider.append("log");
      for (let round = 0, next = 1; round < 3_000; round++) {
        const rows = Array.from(
          { length: 1 + round % 3 },
          () => appendRow(store, message("t", "x")),
        );
        const position = { reader: "bridge:b", offset: next, expiry: 0, lastSeen: 0n };
        await Promise.all([
          ...rows.map((row) => publish(provider, row)),
          round % 50 === 0 && store.savePosition(position, "connected"),
        ]);
        assert.deepEqual(rows.map(({ offset }) => offset), rows.map(() => next++));
        assert.equal(store.next(), next);
      }
    })
  ));

Deno.test("groups of any size are stored as they came, whatever their records have in common", () =>
  inTempDir((file) =>
    withProvider(file, [{ channel: "log", kind: "append" }], async ({ provider }) => {
      const store = provider.append("log");
      const odd: Partial<Message>[] = [
        {},
        { headers: [["unit", "°C"]] },
        { retain: true },
        { clientId: "another" },
        { timestamp: 7_000_000n },
        { topic: "elsewhere" },
        { bridge: "up" },
        { qos: 0 },
        { groupCopy: true },
        { onlyFor: "display" },
        { payload: new Uint8Array(5_000).fill(1) },
        { payload: new Uint8Array(0) },
      ];
      for (const size of [1, 2, 31, 32, 33, 70, 600]) {
        for (const more of odd) {
          const from = store.next();
          const group = Array.from(
            { length: size },
            (_, i) =>
              message(`küche/${size % 2 * i}`, String(from + i), i === size >> 1 ? more : {}),
          );
          // The second follows upon an answer, when the writer is at its mailbox.
          for (let i = 0; i < 2; i++) {
            await Promise.all(group.map((each) => publish(provider, appendRow(store, each))));
          }
          const page = await store.readFrom(from, 2 * size, Infinity);
          assert.ok("records" in page);
          assert.deepEqual(page.records.map((record) => record.message), [...group, ...group]);
        }
      }
    })
  ));
