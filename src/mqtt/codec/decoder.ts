import {
  type InboundPacket,
  PacketType,
  type ProtocolLevel,
  type SubscribePacket,
  type UnsubscribePacket,
} from "../packet.ts";
import {
  checkConnectHeaderFlags,
  checkFirstByte,
  decodePacket,
  readDeclaredLevel,
} from "./decode.ts";
import { Reason } from "../../broker/refusals/reason.ts";
import { sharedPages } from "../../platform/page_pool.ts";
import { MalformedPacket, OversizePacket } from "./fault.ts";
import { NO_BYTES, PacketReader } from "./primitives.ts";
import { TopicCache } from "./text.ts";

interface DecoderOptions {
  /** The maximum size of a packet in bytes, including its fixed header. */
  readonly maximumPacketSize: number;
  /** In bytes. If `maximumPacketSize` is smaller, that limit applies. */
  readonly maximumConnectSize: number;
}

/** Returning `false` pauses the decoder after that packet. */
export type OnPacket = (packet: InboundPacket) => void | boolean;

/** The size of the longest fixed header: the first byte and a four-byte Remaining Length. */
const LONGEST_HEADER_BYTES = 5;
const FIRST_CARRY_BYTES = 64;
/** A packet of which this much has arrived may move to a page of the pool. */
const POOLED_FROM_BYTES = 16 * 1024;

/**
 * Decodes the incoming bytes of one connection into packets, and stops at the first error.
 *
 * A complete packet is decoded in the caller's buffer, without a copy. An incomplete packet is
 * copied into a separate buffer until the rest arrives.
 *
 * That buffer starts at 64 bytes, and grows only after the packet's declared length has been
 * checked. It never grows beyond that length, or beyond twice the bytes received. A large packet
 * takes an unused page of the pool instead, and gives it back if its payload is released.
 */
export class Decoder {
  readonly #maximumPacketSize: number;
  readonly #maximumConnectSize: number;
  readonly #reader = new PacketReader();
  readonly #topics = new TopicCache();
  #level: ProtocolLevel | undefined = undefined;
  #fault: MalformedPacket | undefined = undefined;
  #paused = false;
  /** The bytes of the last socket read. They are kept while the decoder is paused. */
  #chunk: Uint8Array = NO_BYTES;
  #at = 0;
  /** How many payloads point into the chunk and have not been released. */
  #views = 0;
  /** The payload that is being handled, until it is released. */
  #view: Uint8Array | undefined = undefined;
  /** The buffer of that payload, unless it points into the chunk. */
  #assembled: Uint8Array | undefined = undefined;
  /** The buffer for an incomplete packet. Its first `#kept` bytes are filled. */
  #carry: Uint8Array = NO_BYTES;
  #kept = 0;
  /** `#packetSize` includes the fixed header, and is 0 until that has arrived completely. */
  #headerSize = 0;
  #packetSize = 0;
  #oversize = false;

  constructor(options: DecoderOptions) {
    this.#maximumPacketSize = options.maximumPacketSize;
    this.#maximumConnectSize = Math.min(options.maximumConnectSize, options.maximumPacketSize);
  }

  /** Undefined until a CONNECT has been decoded. */
  get level(): ProtocolLevel | undefined {
    return this.#level;
  }

  get paused(): boolean {
    return this.#paused;
  }

  /**
   * True if the caller must not overwrite the buffer that it last passed to `decode`. Either a
   * decoded payload points into the buffer, or the buffer still has bytes to decode.
   */
  get holdsInput(): boolean {
    return this.#views > 0 || this.#at < this.#chunk.length;
  }

  /**
   * Has an effect only during `onPacket`, and only for the payload of that packet. Returns true if
   * its bytes have gone to the pool, where anybody may overwrite them.
   */
  release(payload: Uint8Array): boolean {
    if (payload !== this.#view) return false;
    this.#view = undefined;
    if (this.#assembled !== undefined) return sharedPages.giveBack(this.#assembled);
    this.#views--;
    return false;
  }

  get carryBytes(): number {
    return this.#carry.length;
  }

  /**
   * Calls `onPacket` synchronously for each complete packet, and does not catch its exceptions.
   * After a decoding error, every later call returns that error and reads nothing. Throws if the
   * decoder is paused, because the new bytes would overtake the waiting ones.
   */
  decode(chunk: Uint8Array, onPacket: OnPacket): MalformedPacket | undefined {
    if (this.#paused) throw new Error("bytes were pushed into a paused decoder");
    if (this.#fault !== undefined) return this.#fault;
    this.#views = 0;
    this.#chunk = chunk;
    this.#at = 0;
    return this.#run(onPacket);
  }

  resume(onPacket: OnPacket): MalformedPacket | undefined {
    this.#paused = false;
    if (this.#fault !== undefined) return this.#fault;
    return this.#run(onPacket);
  }

  /**
   * Takes the next packet if it has this type, has arrived whole, and is well-formed. Call it during
   * `onPacket`. A malformed packet is left for its own turn.
   */
  nextOf(type: (SubscribePacket | UnsubscribePacket)["type"]): InboundPacket | undefined {
    const start = this.#at;
    if (this.#chunk[start] >> 4 !== type) return undefined;
    try {
      return this.#nextInPlace();
    } catch (fault) {
      if (!(fault instanceof MalformedPacket)) throw fault;
      this.#at = start;
      return undefined;
    }
  }

  #run(onPacket: OnPacket): MalformedPacket | undefined {
    while (this.#at < this.#chunk.length) {
      let packet: InboundPacket | undefined;
      try {
        packet = this.#kept === 0 ? this.#nextInPlace() : this.#nextFromCarry();
      } catch (fault) {
        if (!(fault instanceof MalformedPacket)) throw fault;
        this.#fault = fault;
        this.#carry = NO_BYTES;
        this.#kept = 0;
        this.#releaseChunk();
        return fault;
      }
      if (packet === undefined) break;
      const goesOn = onPacket(packet);
      this.#view = undefined;
      this.#assembled = undefined;
      if (goesOn === false) {
        this.#paused = true;
        if (this.#at === this.#chunk.length) this.#releaseChunk();
        return undefined;
      }
    }
    this.#releaseChunk();
    return undefined;
  }

  #releaseChunk(): void {
    this.#chunk = NO_BYTES;
    this.#at = 0;
    this.#reader.bytes = NO_BYTES;
  }

  /** If the packet is incomplete, saves its bytes for the next read and returns undefined. */
  #nextInPlace(): InboundPacket | undefined {
    const chunk = this.#chunk;
    const start = this.#at;
    this.#readHeader(chunk, start, chunk.length);
    if (this.#packetSize === 0 || this.#oversize || start + this.#packetSize > chunk.length) {
      this.#keep(chunk.length - start);
      return undefined;
    }
    this.#at = start + this.#packetSize;
    const packet = this.#decode(chunk, start);
    if (packet.type === PacketType.Publish && packet.payload.length > 0) {
      this.#view = packet.payload;
      this.#views++;
    }
    return packet;
  }

  /** Returns undefined if the packet is still incomplete. */
  #nextFromCarry(): InboundPacket | undefined {
    while (this.#packetSize === 0 || this.#oversize) {
      if (this.#at === this.#chunk.length) return undefined;
      this.#keep(1);
      this.#readHeader(this.#carry, 0, this.#kept);
    }
    const available = this.#chunk.length - this.#at;
    this.#keep(Math.min(this.#packetSize - this.#kept, available));
    if (this.#kept < this.#packetSize) return undefined;
    const carry = this.#carry;
    this.#carry = NO_BYTES;
    this.#kept = 0;
    const packet = this.#decode(carry, 0);
    if (packet.type === PacketType.Publish) {
      this.#view = packet.payload;
      this.#assembled = carry;
    }
    return packet;
  }

  #keep(count: number): void {
    const needed = this.#kept + count;
    if (needed > this.#carry.length) {
      const limit = this.#packetSize === 0 || this.#oversize ? FIRST_CARRY_BYTES : this.#packetSize;
      const page = needed >= POOLED_FROM_BYTES ? sharedPages.takeUnused(limit) : undefined;
      const grown = page ??
        new Uint8Array(Math.min(limit, Math.max(FIRST_CARRY_BYTES, needed * 2)));
      grown.set(this.#carry.subarray(0, this.#kept));
      this.#carry = grown;
    }
    this.#carry.set(this.#chunk.subarray(this.#at, this.#at + count), this.#kept);
    this.#kept = needed;
    this.#at += count;
  }

  /** Validates as much of the fixed header (MQTT 5, section 2.1) as has arrived. */
  #readHeader(bytes: Uint8Array, start: number, end: number): void {
    const reader = this.#reader;
    this.#packetSize = 0;
    checkFirstByte(reader, bytes[start], this.#level);
    let length = 0;
    for (let i = 1; i < LONGEST_HEADER_BYTES; i++) {
      if (start + i >= end) return;
      const byte = bytes[start + i];
      length |= (byte & 0x7f) << (7 * (i - 1));
      if (byte < 0x80) {
        if (byte === 0 && i > 1) {
          reader.fail(
            Reason.MalformedPacket,
            "the Remaining Length is longer than its value needs",
          );
        }
        this.#headerSize = i + 1;
        this.#packetSize = i + 1 + length;
        this.#judgeSize(bytes, start, end);
        return;
      }
    }
    reader.fail(Reason.MalformedPacket, "the Remaining Length is longer than four bytes");
  }

  #judgeSize(bytes: Uint8Array, start: number, end: number): void {
    const limit = this.#level === undefined ? this.#maximumConnectSize : this.#maximumPacketSize;
    if (this.#packetSize <= limit) return;
    const reader = this.#reader;
    if (this.#level === undefined) {
      checkConnectHeaderFlags(reader, bytes[start], bytes.subarray(start + this.#headerSize, end));
      // The reply to a CONNECT depends on its protocol level, so wait for the few bytes up to the
      // level.
      const level = readDeclaredLevel(reader, bytes, start + this.#headerSize, end);
      if (level === undefined) {
        if (this.#packetSize < this.#headerSize + 9) reader.overrun();
        this.#oversize = true;
        return;
      }
      reader.level = level;
    }
    const name = limit === this.#maximumPacketSize ? "max_message_size" : "max_connect_size";
    const topic = bytes[start] >> 4 === PacketType.Publish
      ? this.#topicInHand(bytes, start, end)
      : undefined;
    throw new OversizePacket(reader, this.#packetSize, name, limit, topic);
  }

  /** Returns as much of an oversize PUBLISH's topic as has arrived, or undefined if none has. */
  #topicInHand(bytes: Uint8Array, start: number, end: number): string | undefined {
    const body = bytes === this.#carry
      ? this.#chunk.subarray(this.#at)
      : bytes.subarray(start + this.#headerSize, end);
    if (body.length <= 2) return undefined;
    return new TextDecoder().decode(body.subarray(2, 2 + (body[0] << 8 | body[1])));
  }

  #decode(bytes: Uint8Array, start: number): InboundPacket {
    const reader = this.#reader;
    reader.bytes = bytes;
    reader.at = start + this.#headerSize;
    reader.end = start + this.#packetSize;
    this.#packetSize = 0;
    const packet = decodePacket(reader, bytes[start], this.#topics);
    if (this.#level === undefined) {
      this.#level = reader.level as ProtocolLevel;
      reader.inConnect = false;
    }
    return packet;
  }
}

type ConnectPrefix =
  | { readonly state: "incomplete" }
  | { readonly state: "level"; readonly level: number }
  | { readonly state: "fault"; readonly fault: MalformedPacket };

/**
 * Reads the protocol level from the first bytes of a connection, so that a CONNECT can be refused
 * without decoding it. At most 14 bytes are needed.
 */
export function readOpening(bytes: Uint8Array): ConnectPrefix {
  const reader = new PacketReader();
  try {
    if (bytes.length === 0) return { state: "incomplete" };
    checkFirstByte(reader, bytes[0], undefined);
    let at = 1;
    while (at < bytes.length && bytes[at] >= 0x80) at++;
    if (at >= LONGEST_HEADER_BYTES) {
      reader.fail(Reason.MalformedPacket, "the Remaining Length is longer than four bytes");
    }
    checkConnectHeaderFlags(reader, bytes[0], bytes.subarray(at + 1));
    const level = at < bytes.length
      ? readDeclaredLevel(reader, bytes, at + 1, bytes.length)
      : undefined;
    return level === undefined ? { state: "incomplete" } : { state: "level", level };
  } catch (fault) {
    if (!(fault instanceof MalformedPacket)) throw fault;
    return { state: "fault", fault };
  }
}
