import { zlib } from "../../platform/late_modules.ts";
import { SHIFT_HEADER } from "../../broker/peers/link_clock.ts";
import type { RelayLabels } from "../../broker/peers/relays.ts";
import type { BorrowedDelivery } from "../../broker/session/link.ts";
import { OutputBuffer } from "../../platform/output_buffer.ts";
import { sharedPages } from "../../platform/page_pool.ts";
import { PacketType } from "../packet.ts";
import {
  type PacketWriter,
  publishPropertiesSize,
  writePublishProperties,
} from "../codec/encode.ts";
import {
  PAGE_BYTES,
  textFieldSize,
  writeString,
  writeVariableByteInteger,
} from "../codec/output.ts";
import { variableByteIntegerSize } from "../codec/primitives.ts";
import {
  BATCH_TOPIC,
  BatchMode,
  DeliveryFlag,
  LabelFlag,
  MOST_TOPIC_BYTES,
  RANDOM_ID_BYTES,
  TopicCode,
  topicCost,
} from "./batch_format.ts";

/** The maximum size of a batch before compression. A larger message travels as a plain PUBLISH. */
const BATCH_BYTES = 32 * 1024;
/** For a smaller batch, compression would cost time and save little. */
const LEAST_DEFLATED_BYTES = 200;
/** Covers the flags and numeric fields of a message, and the header of the batch. */
const FIXED_BYTES = 80;

const UUID_7 = /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[\da-f]{4}-[\da-f]{12}$/;

/**
 * Messages of the same event-loop turn share a batch until it is full. Before any other packet is
 * sent, the batch is written out, to keep the packet order.
 */
export class BatchWriter {
  /** In bytes. The caller may reset it. */
  largest = 0;
  readonly #records = new OutputBuffer(sharedPages, PAGE_BYTES);
  /** The random bytes of the message UUIDs in the current batch, in hexadecimal. */
  #randoms = "";
  readonly #topics = new Map<string, number>();
  #topicBytes = 0;
  #packetId = 0;
  #timeMs = 0;
  #turn = 0;
  #offset = 0;
  #trail = "";

  /** @param written called after a batch was added to the output of `packets` */
  constructor(private readonly packets: PacketWriter, private readonly written: () => void) {}

  /** Returns false if the message is too large for a batch. */
  add(delivery: BorrowedDelivery, labels: RelayLabels, packetId: number, dup: boolean): boolean {
    const { message: { topic, payload }, qos } = delivery;
    if (labels.shiftMs) {
      delivery = { ...delivery, labels: [...delivery.labels, [SHIFT_HEADER, `${labels.shiftMs}`]] };
    }
    const out = this.#records;
    const propertyBytes = publishPropertiesSize(delivery);
    const most = FIXED_BYTES + textFieldSize(topic) + textFieldSize(labels.id ?? "") +
      textFieldSize(labels.trail) + propertyBytes + payload.length;
    const limit = Math.min(BATCH_BYTES, this.packets.maximumPacketSize - FIXED_BYTES);
    if (most > limit) return false;
    if (out.length + this.#randoms.length / 2 + most > limit) this.flush();
    if (out.length === 0) {
      this.packets.beforePacket = this.flush;
      queueMicrotask(this.flush);
    }
    out.reserve(most);
    out.uint8(
      qos | labels.qos << 4 | (delivery.retain ? DeliveryFlag.Retain : 0) |
        (dup ? DeliveryFlag.Dup : 0) | (propertyBytes > 0 ? DeliveryFlag.Properties : 0),
    );
    const flagsAt = out.at++;
    this.#topic(topic);
    if (qos > 0) {
      this.#number(packetId - this.#packetId & 0xffff);
      this.#packetId = packetId;
    }
    out.page[flagsAt] = this.#labels(labels);
    if (propertyBytes > 0) {
      writeVariableByteInteger(out, propertyBytes);
      writePublishProperties(out, delivery);
    }
    this.#number(payload.length);
    out.copy(payload);
    return true;
  }

  #topic(topic: string): void {
    const known = this.#topics.get(topic);
    if (known !== undefined) return this.#number(TopicCode.FirstKnown + known);
    const kept = this.#topicBytes + topicCost(topic) <= MOST_TOPIC_BYTES;
    this.#number(kept ? TopicCode.Kept : TopicCode.Once);
    writeString(this.#records, topic);
    if (!kept) return;
    this.#topics.set(topic, this.#topics.size);
    this.#topicBytes += topicCost(topic);
  }

  /** Returns the flags that say which labels were written. */
  #labels({ id, receivedMs, shiftMs, trail, turn, step, will }: RelayLabels): number {
    let flags = (will ? LabelFlag.Will : 0) | (shiftMs === 0 ? LabelFlag.NoShift : 0);
    if (id !== undefined && UUID_7.test(id)) {
      flags |= LabelFlag.UuidId;
      this.#time(parseInt(id.slice(0, 8) + id.slice(9, 13), 16));
      this.#randoms += id.slice(14, 18) + id.slice(19, 23) + id.slice(24);
    } else if (id !== undefined) {
      flags |= LabelFlag.TextId;
      writeString(this.#records, id);
    }
    if (receivedMs !== undefined) {
      flags |= LabelFlag.Received;
      this.#time(receivedMs);
    }
    if (trail !== this.#trail) {
      flags |= LabelFlag.Trail;
      writeString(this.#records, this.#trail = trail);
    }
    if (step !== undefined) {
      const [stream, offset, span, kind] = step;
      flags |= LabelFlag.Step;
      this.#number(4 * stream + kind);
      this.#difference(offset - this.#offset);
      this.#number(span);
      this.#offset = offset;
    }
    if (turn === undefined) return flags;
    this.#difference(turn.own - this.#turn);
    this.#number(turn.after === 0 ? 0 : turn.own - turn.after + 1);
    this.#turn = turn.own;
    return flags | LabelFlag.Turn;
  }

  #time(ms: number): void {
    this.#difference(ms - this.#timeMs);
    this.#timeMs = ms;
  }

  /** Writes a signed number in zigzag encoding: 0, -1, 1, -2 become 0, 1, 2, 3. */
  #difference(value: number): void {
    this.#number(value < 0 ? -2 * value - 1 : 2 * value);
  }

  #number(value: number): void {
    for (; value >= 0x80; value = Math.floor(value / 0x80)) {
      this.#records.uint8(value % 0x80 | 0x80);
    }
    this.#records.uint8(value);
  }

  readonly flush = (): void => {
    const records = this.#records.take();
    if (records === undefined) return;
    this.packets.beforePacket = undefined;
    const deflated = records.length < LEAST_DEFLATED_BYTES
      ? records
      : zlib().deflateRawSync(records);
    const body = deflated.length < records.length ? deflated : records;
    const randoms = Uint8Array.fromHex(this.#randoms);
    const ids = randoms.length / RANDOM_ID_BYTES;
    const remaining = textFieldSize(BATCH_TOPIC) + 2 + variableByteIntegerSize(ids) +
      randoms.length + body.length;
    const { output } = this.packets;
    this.packets.reservePacket(1 + variableByteIntegerSize(remaining) + remaining);
    output.uint8(PacketType.Publish << 4);
    writeVariableByteInteger(output, remaining);
    writeString(output, BATCH_TOPIC);
    // The PUBLISH has no properties.
    output.uint8(0);
    output.uint8(body === records ? BatchMode.Plain : BatchMode.Deflated);
    writeVariableByteInteger(output, ids);
    output.copy(randoms);
    output.copy(body);
    this.#records.release();
    this.#randoms = "";
    this.packets.uncounted++;
    this.largest = Math.max(this.largest, remaining);
    this.written();
  };
}
