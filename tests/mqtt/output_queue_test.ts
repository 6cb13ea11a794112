import assert from "node:assert/strict";
import type { ByteLink } from "../../src/listeners/byte_link.ts";
import { OutputQueue } from "../../src/mqtt/output_queue.ts";
import { ManualTime, quiet } from "../broker/rig.ts";

const TIMEOUT_MS = 5_000;

/** A peer that takes nothing until it is told to. */
class Standing implements ByteLink {
  /** Bytes of the write at hand. */
  offered = 0;
  #taken: (() => void) | undefined;

  read(): Promise<number | null> {
    return Promise.resolve(null);
  }

  write(bytes: Uint8Array): Promise<void> {
    this.offered = bytes.length;
    return new Promise((resolve) => this.#taken = resolve);
  }

  close(): void {}

  take(): void {
    this.#taken!();
  }
}

function writing(slow?: { bytesPerSecond: number | undefined; answers(): number }) {
  const time = new ManualTime();
  const link = new Standing();
  const failed: boolean[] = [];
  const output = new OutputQueue(
    link,
    {
      counters: { bytesSent: 0, packetsSent: 0 },
      clock: time,
      timers: time,
      limits: { writeTimeoutMs: TIMEOUT_MS, slowestReader: slow?.bytesPerSecond },
    },
    {
      get deliveriesAnswered() {
        return slow?.answers() ?? 0;
      },
      drained() {},
      writeFailed: (timedOut) => failed.push(timedOut),
    },
  );
  const write = async (bytes = 2) => {
    for (let i = 0; i < bytes; i += 2) output.packets.pingresp();
    output.schedule();
    await quiet();
  };
  return { time, link, failed, write, output };
}

Deno.test("a write that the peer does not take ends the connection at limits.write_timeout", async () => {
  const { time, failed, write } = writing();
  await write();
  await time.pass(TIMEOUT_MS - 1);
  assert.deepEqual(failed, []);
  await time.pass(1);
  assert.deepEqual(failed, [true]);
});

Deno.test("each write has the whole of limits.write_timeout", async () => {
  const { time, link, failed, write } = writing();
  await write();
  await time.pass(TIMEOUT_MS - 1);
  link.take();
  await write();
  await time.pass(TIMEOUT_MS - 1);
  assert.deepEqual(failed, []);
  await time.pass(1_000);
  assert.deepEqual(failed, [true]);
});

Deno.test("a broker that stood still for a minute holds it against no peer", async () => {
  const { time, link, failed, write } = writing();
  await write();
  for (let stall = 0; stall < 3; stall++) await time.leap(60_000);
  assert.deepEqual(failed, []);
  link.take();
  await write();
  await time.pass(TIMEOUT_MS - 1);
  assert.deepEqual(failed, []);
});

Deno.test("a peer that takes much output at 10 kB a second is not cut", async () => {
  const { time, link, failed, write, output } = writing();
  await write(200_000);
  while (output.buffered > 0 && failed.length === 0) {
    await time.pass(link.offered / 10);
    link.take();
    await quiet();
  }
  assert.deepEqual(failed, []);
});

Deno.test("a peer that answers deliveries reads, though its socket takes nothing", async () => {
  let answers = 0;
  const { time, failed, write } = writing({ bytesPerSecond: undefined, answers: () => answers });
  await write();
  for (; answers < 5; answers++) await time.pass(TIMEOUT_MS - 1_000);
  assert.deepEqual(failed, []);
  await time.pass(TIMEOUT_MS + 1_000);
  assert.deepEqual(failed, [true]);
});

for (const [closing, allowedMs] of [[false, TIMEOUT_MS + 30_000], [true, TIMEOUT_MS]] as const) {
  Deno.test(`the slowest reader has time for what the system took, unless the connection ends (ends: ${closing})`, async () => {
    const { time, link, failed, write, output } = writing({
      bytesPerSecond: 1_000,
      answers: () => 0,
    });
    await write(30_000);
    link.take();
    await write();
    if (closing) void output.flushed();
    await time.pass(allowedMs - 1);
    assert.deepEqual(failed, []);
    await time.pass(1);
    assert.deepEqual(failed, [true]);
  });
}

Deno.test("a write that stalls soon after a finished one has the whole of limits.write_timeout", async () => {
  const { time, link, failed, write } = writing();
  await write();
  link.take();
  await time.pass(300);
  await write();
  await time.pass(TIMEOUT_MS - 1);
  assert.deepEqual(failed, []);
  await time.pass(1);
  assert.deepEqual(failed, [true]);
});

Deno.test("a connection whose output is written soon has no timer left", async () => {
  const { time, link, failed, write } = writing();
  await write();
  link.take();
  await time.pass(TIMEOUT_MS);
  assert.deepEqual([time.armed, failed], [0, []]);
});
