/** The batches that two saguin brokers send each other. */
import assert from "node:assert/strict";
import { deflateRawSync } from "node:zlib";
import * as fc from "fast-check";
import { ServerPackets } from "../../src/bridge/client/server_packets.ts";
import { labelled } from "../../src/broker/peers/relays.ts";
import { BatchReader } from "../../src/mqtt/peers/batch_reader.ts";
import { BatchWriter } from "../../src/mqtt/peers/batch_writer.ts";
import { PacketWriter } from "../../src/mqtt/codec/encode.ts";
import { MalformedPacket } from "../../src/mqtt/codec/fault.ts";
import { retainedText } from "../../src/storage/notes/rows.ts";

const optional = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined });
const QOS = fc.constantFrom(0, 1, 2);

const RECORD = fc.record({
  topic: fc.oneof(fc.constantFrom("a", "b/é"), fc.stringMatching(/^[a-z/]{1,200}$/)),
  payload: fc.oneof(fc.uint8Array(), fc.nat(40_000).map((size) => new Uint8Array(size))),
  headers: fc.array(fc.tuple(fc.string(), fc.string()), { maxLength: 2 }),
  delivery: fc.record({ qos: QOS, retain: fc.boolean(), expiry: optional(fc.nat()) }),
  packetId: fc.integer({ min: 1, max: 65_535 }),
  labels: fc.record({
    id: optional(fc.oneof(fc.uuid({ version: 7 }), fc.uuid(), fc.string())),
    qos: QOS,
    trail: fc.constantFrom("north", "north,centre"),
    turn: optional(fc.nat(9).map((after) => ({ own: 9, after }))),
    receivedMs: optional(fc.integer({ min: 0, max: 2 ** 42 })),
  }),
});

/** Decodes everything in `packets`, which arrives in pieces of at most `piece` bytes. */
function decoded(packets: PacketWriter, piece: number, largest = 1 << 20) {
  const input = new ServerPackets(5, largest);
  input.batches = new BatchReader(true);
  const all = [];
  for (let bytes; (bytes = packets.take());) {
    for (let at = 0; at < bytes.length;) {
      const room = input.room();
      const part = bytes.subarray(at, at + Math.min(piece, room.length));
      room.set(part);
      input.filled(part.length);
      at += part.length;
      for (let packet; (packet = input.next());) all.push(packet);
    }
  }
  return all;
}

function connected(): PacketWriter {
  const packets = new PacketWriter();
  packets.connack({ sessionPresent: false, reasonCode: 0 });
  return packets;
}

Deno.test("a batch unpacks into the packets that it stands for, in their order", async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(RECORD, RECORD, fc.constant("other"))), (steps) => {
      const [plain, batched] = [connected(), connected()];
      const writer = new BatchWriter(batched, () => {});
      for (const step of steps) {
        if (step === "other") {
          for (const packets of [plain, batched]) packets.pubrel(1);
          continue;
        }
        const { topic, payload, headers, labels, packetId } = step;
        const message = { ...retainedText(topic, ""), payload, headers };
        const delivery = { ...step.delivery, message, identifiers: [], labels: [] };
        plain.publish(labelled(delivery, labels), packetId, false);
        if (writer.add(delivery, labels, packetId, false)) continue;
        batched.publish(labelled(delivery, labels), packetId, false);
      }
      writer.flush();
      assert.deepEqual(decoded(batched, 1_000), decoded(plain, 1_000));
    }),
    { seed: 1, numRuns: 100 },
  );
});

Deno.test("a damaged batch, or one that unpacks beyond the bound, is a malformed packet", async () => {
  const read = (payload: Uint8Array) => {
    const reader = new BatchReader(false);
    for (reader.open(payload); reader.pending;) reader.next();
  };
  const large = Uint8Array.of(1, 0, ...deflateRawSync(new Uint8Array(1_000_000)));
  assert.throws(() => read(large), (error) => /at most 65536 bytes/.test(error.reason));
  await fc.assert(
    fc.property(fc.nat(1), fc.uint8Array({ max: 20, maxLength: 40 }), (mode, bytes) => {
      try {
        read(Uint8Array.of(mode, 0, ...bytes));
      } catch (error) {
        assert.ok(error instanceof MalformedPacket, String(error));
      }
    }),
    { seed: 1, numRuns: 1_000 },
  );
});

Deno.test("an oversized message is read without its payload, in pieces of any size", () => {
  for (const piece of [1, 7, 100_000]) {
    const packets = connected();
    for (const [id, size] of [[1, 70_000], [2, 101], [3, 100]]) {
      const message = retainedText("a/b", "x".repeat(size));
      packets.publish({ message, qos: 1, identifiers: [], labels: [] } as never, id, false);
    }
    const seen = decoded(packets, piece, 100).slice(1)
      .map(({ topic, packetId, fault }) => [topic, packetId, /max_message_size/.test(fault)]);
    assert.deepEqual(seen, [["a/b", 1, true], ["a/b", 2, true], ["a/b", 3, false]]);
  }
});
