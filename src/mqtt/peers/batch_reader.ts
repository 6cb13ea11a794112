import { zlib } from "../../platform/late_modules.ts";
import { headersOf, type RelayLabels } from "../../broker/peers/relays.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import { errorText } from "../../platform/log/log.ts";
import { NO_PROPERTIES, type QoS } from "../../storage/record.ts";
import { MalformedPacket } from "../codec/fault.ts";
import { NO_BYTES, PacketReader } from "../codec/primitives.ts";
import { type PacketProperties, readProperties, Section } from "../codec/properties.ts";
import { hasWildcard } from "../codec/text.ts";
import { type InboundPacket, PacketType, type PublishPacket } from "../packet.ts";
import {
  BATCH_TOPIC,
  BatchMode,
  DeliveryFlag,
  LabelFlag,
  MOST_TOPIC_BYTES,
  MOST_UNPACKED_BYTES,
  RANDOM_ID_BYTES,
  TopicCode,
  topicCost,
} from "./batch_format.ts";
import type { NestedPackets } from "../dialect.ts";

/**
 * To save bytes, a sender leaves out the trail if it equals that of the previous message. Without
 * this limit, one long trail could make many tiny messages very large.
 */
const LONGEST_TRAIL = 512;

/** Unpacks the batches that arrive on one connection into PUBLISH packets, one packet at a time. */
export class BatchReader implements NestedPackets {
  /**
   * Set if the message that was just read has invalid MQTT properties, and only if `ofServer` is
   * true. Any other reader throws instead.
   */
  fault: string | undefined;
  readonly #reader: PacketReader = new PacketReader();
  #unopened: Uint8Array | undefined;
  #randoms = NO_BYTES;
  #randomsAt = 0;
  readonly #topics: string[] = [];
  #topicBytes = 0;
  #packetId = 0;
  #timeMs = 0;
  #turn = 0;
  #offset = 0;
  #trail = "";

  /**
   * @param ofServer true if the reader belongs to a bridge, which receives from a remote server.
   *   The reader then tolerates a message with an invalid topic or property. Disconnecting would
   *   not help, because the server would resend that message after every reconnect.
   * @param largest the receiver's limit on the size of a packet
   */
  constructor(private readonly ofServer: boolean, private readonly largest = Infinity) {
    this.#reader.level = 5;
    this.#reader.inConnect = false;
  }

  get pending(): boolean {
    return this.#unopened !== undefined || this.#reader.at < this.#reader.end;
  }

  enter(packet: InboundPacket): boolean {
    const isBatch = packet.type === PacketType.Publish && packet.topic === BATCH_TOPIC &&
      packet.qos === 0;
    if (isBatch) this.open(packet.payload);
    return isBatch;
  }

  /** The payload must not change until all its messages have been read. */
  open(payload: Uint8Array): void {
    this.#unopened = payload;
  }

  #unpack(payload: Uint8Array): void {
    const reader = this.#reader;
    this.#unopened = undefined;
    this.#readFrom(payload);
    const mode = reader.byte();
    this.#randoms = this.#bytes(reader.variableByteInteger() * RANDOM_ID_BYTES);
    this.#randomsAt = 0;
    if (mode === BatchMode.Plain) return;
    if (mode !== BatchMode.Deflated) this.#fail("has an unknown mode");
    const maxOutputLength = Math.min(MOST_UNPACKED_BYTES, this.largest);
    try {
      // The copy frees zlib's larger buffer, which each payload would otherwise keep in memory.
      this.#readFrom(new Uint8Array(zlib().inflateRawSync(reader.rest(), { maxOutputLength })));
    } catch (error) {
      this.#fail(`does not unpack into at most ${maxOutputLength} bytes: ${errorText(error)}`);
    }
  }

  #readFrom(bytes: Uint8Array): void {
    this.#reader.bytes = bytes;
    this.#reader.at = 0;
    this.#reader.end = bytes.length;
  }

  #fail(fault: string): never {
    this.#reader.fail(Reason.MalformedPacket, `a batch ${fault}`);
  }

  /**
   * Returns the next record of the batch. Call it only while `pending` is true.
   * @throws MalformedPacket
   */
  next(): PublishPacket {
    if (this.#unopened !== undefined) this.#unpack(this.#unopened);
    const reader = this.#reader;
    const flags = reader.byte();
    const labelFlags = reader.byte();
    const qos = (flags & 3) as QoS;
    const firstQos = (flags >> 4 & 3) as QoS;
    if (qos > 2 || firstQos > 2) this.#fail("has a record with QoS 3");
    const topic = this.#topic();
    const packetId = qos === 0 ? 0 : this.#packetId = this.#packetId + this.#number() & 0xffff;
    if (qos > 0 && packetId === 0) this.#fail("has a record with the packet identifier 0");
    const labels = this.#labels(labelFlags, firstQos);
    this.fault = undefined;
    const own: PacketProperties = flags & DeliveryFlag.Properties
      ? this.#properties()
      : NO_PROPERTIES;
    const payload = this.#bytes(this.#number());
    const userProperties = [...headersOf(labels, { topic, payload }), ...own.userProperties ?? []];
    if (!this.pending) this.#readFrom(this.#randoms = NO_BYTES);
    return {
      type: PacketType.Publish,
      dup: qos > 0 && (flags & DeliveryFlag.Dup) !== 0,
      qos,
      retain: (flags & DeliveryFlag.Retain) !== 0,
      topic,
      packetId,
      payload,
      properties: { ...own, userProperties },
    };
  }

  #topic(): string {
    const code = this.#number();
    if (code >= TopicCode.FirstKnown) {
      return this.#topics[code - TopicCode.FirstKnown] ?? this.#fail("names an unknown topic");
    }
    const topic = this.#reader.textOrUndefined() ?? "";
    if (!this.ofServer && (topic === "" || hasWildcard(topic))) this.#fail("has an invalid topic");
    if (code === TopicCode.Once) return topic;
    this.#topicBytes += topicCost(topic);
    if (this.#topicBytes > MOST_TOPIC_BYTES) {
      this.#fail("names more topics than a connection keeps");
    }
    this.#topics.push(topic);
    return topic;
  }

  #labels(flags: number, qos: QoS): RelayLabels {
    const reader = this.#reader;
    const id = flags & LabelFlag.UuidId
      ? this.#uuid()
      : flags & LabelFlag.TextId
      ? reader.text("message id")
      : undefined;
    const receivedMs = flags & LabelFlag.Received ? this.#timeMs += this.#difference() : undefined;
    if (flags & LabelFlag.Trail) this.#trail = reader.text("trail");
    if (this.#trail.length > LONGEST_TRAIL) this.#fail("has a trail that is too long");
    const trail = this.#trail;
    const step = flags & LabelFlag.Step ? this.#step() : undefined;
    const turn = flags & LabelFlag.Turn ? this.#sequenceNumbers() : undefined;
    const shiftMs = flags & LabelFlag.NoShift ? 0 : undefined;
    return {
      id,
      qos,
      trail,
      turn,
      receivedMs,
      shiftMs,
      step,
      will: (flags & LabelFlag.Will) !== 0,
    };
  }

  #sequenceNumbers(): RelayLabels["turn"] {
    const own = this.#turn += this.#difference();
    const back = this.#number();
    return { own, after: back === 0 ? 0 : own - back + 1 };
  }

  #step(): RelayLabels["step"] {
    const first = this.#number();
    this.#offset += this.#difference();
    return [Math.floor(first / 4), this.#offset, this.#number(), first % 4];
  }

  #uuid(): string {
    const time = (this.#timeMs += this.#difference()).toString(16).padStart(12, "0");
    const random = this.#randoms.subarray(this.#randomsAt, this.#randomsAt += RANDOM_ID_BYTES);
    if (random.length < RANDOM_ID_BYTES) this.#fail("has fewer ids than records");
    const hex = random.toHex();
    return [time.slice(0, 8), time.slice(8), hex.slice(0, 4), hex.slice(4, 8), hex.slice(8)]
      .join("-");
  }

  #properties(): Readonly<PacketProperties> {
    const reader = this.#reader;
    if (!this.ofServer) return readProperties(reader, Section.Publish);
    const { at, end } = reader;
    try {
      return readProperties(reader, Section.Publish, true);
    } catch (error) {
      if (!(error instanceof MalformedPacket)) throw error;
      this.fault = error.reason;
      reader.at = at;
      reader.end = end;
      this.#bytes(reader.variableByteInteger());
      return NO_PROPERTIES;
    }
  }

  #bytes(count: number): Uint8Array {
    const reader = this.#reader;
    if (reader.at + count > reader.end) reader.overrun();
    return reader.bytes.subarray(reader.at, reader.at += count);
  }

  #difference(): number {
    const value = this.#number();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  #number(): number {
    for (let value = 0, scale = 1; scale <= 2 ** 49; scale *= 0x80) {
      const byte = this.#reader.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    this.#fail("has a number that is too long");
  }
}
