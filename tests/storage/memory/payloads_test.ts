import assert from "node:assert/strict";
import { appended, enqueued, held, message, set, STORES, submit } from "../conformance/subject.ts";
import { memory } from "../conformance/memory_subject.ts";
import type { Message } from "../../../src/storage/record.ts";

function view(bytes: number[]): { buffer: Uint8Array; message: Message } {
  const buffer = new Uint8Array(64 + bytes.length);
  buffer.set(bytes, 10);
  return { buffer, message: message("t", "", { payload: buffer.subarray(10, 10 + bytes.length) }) };
}

Deno.test("nothing stored shares memory with the buffer it was read into", async () => {
  await using opened = await memory.open();
  const { provider } = opened;
  const { buffer, message } = view([1, 2, 3]);
  await submit(provider, [
    appended(provider.append("events"), message),
    set(provider.latest("state"), message),
    enqueued(provider.queue("jobs"), message),
    held(provider.append("audit"), "c1", 1, message),
  ]);
  buffer.fill(9);
  const window = await provider.append("events").readFrom(1, 1, 100);
  assert.ok(!window.belowFloor);
  const kept = [
    window.records[0].message,
    (await provider.latest("state").get("t"))!.message,
    (await provider.queue("jobs").offer(0))!.message,
    (await provider.append("audit").held("c1", 1))!,
  ];
  assert.equal(STORES.length > 0, true);
  for (const { payload } of kept) assert.deepEqual([...payload], [1, 2, 3]);
});

Deno.test("the buffers of a log are little more than its records, however few retention leaves", async () => {
  await using opened = await memory.open();
  const store = opened.provider.append("events");
  for (const [records, retentionBytes] of [[1, undefined], [3_000, 4_000], [3_000, undefined]]) {
    for (let i = 0; i < records!; i++) {
      await submit(opened.provider, [
        appended(store, message("t", "x".repeat(100 + i * 37 % 300))),
      ]);
      await store.trim(0n, retentionBytes);
    }
    const window = await store.readFrom(store.floor(), Infinity, Infinity);
    assert.ok(!window.belowFloor);
    const buffers = new Set(window.records.map(({ message }) => message.payload.buffer));
    const held = [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0);
    assert.ok(held < 1.7 * store.bytes() + 2_048, `${held} bytes are held for ${store.bytes()}`);
  }
});
