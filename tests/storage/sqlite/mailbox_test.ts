import assert from "node:assert/strict";
import type { Message } from "../../../src/storage/record.ts";
import { Mailbox } from "../../../src/storage/sqlite/mailbox.ts";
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

Deno.test("groups of any size are stored as they came, whatever their records have in common", () =>
  inTempDir((file) =>
    withProvider(file, [{ channel: "log", kind: "append" }], async ({ provider }) => {
      const store = provider.append("log");
      const odd: Partial<Message>[] = [
        {},
        { headers: [["unit", "°C"]] },
        { retain: true },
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
            (_, i) => message(`küche/${i}`, String(from + i), i === size >> 1 ? more : {}),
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
