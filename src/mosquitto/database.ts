/**
 * Reads mosquitto.db in formats 5 and 6, which mosquitto has written since version 1.6. The file
 * has a header followed by chunks, each with a type and a length. A chunk is a C structure followed
 * by its strings. 64-bit numbers are in the byte order of the machine that wrote them, which is
 * assumed to be little-endian. All other numbers are big-endian.
 */
import { Buffer } from "node:buffer";
import { MalformedPacket } from "../mqtt/codec/fault.ts";
import { PacketReader } from "../mqtt/codec/primitives.ts";
import { type PacketProperties, readProperties, Section } from "../mqtt/codec/properties.ts";
import type { StoredSubscription } from "../storage/contract.ts";
import type { QoS } from "../storage/record.ts";

/**
 * The maximum size of mosquitto.db. The whole file is read into memory, as mosquitto itself does.
 */
const LARGEST_BYTES = 2 * 1024 ** 3;

const MAGIC = "\x00\xb5\x00mosquitto db";
const VERSION_AT = MAGIC.length + 4;
const Chunk = { Message: 2, Delivery: 3, Retained: 4, Subscription: 5, Client: 6 } as const;

/**
 * The state codes with which mosquitto.db marks an outgoing QoS 2 message whose PUBREC has arrived.
 * The subscriber already has such a message, so it is not imported.
 */
const RECEIVED_STATES = [6, 9];

export interface SavedMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly publisher: string;
  /** The expiry time in seconds since 1970, or 0 if the message never expires. */
  readonly expiresAt: number;
  readonly properties: Readonly<PacketProperties>;
}

export interface SavedSession {
  readonly clientId: string;
  readonly user: string;
  /** The port of the listener that the client connected to, or 0 if it is unknown. */
  readonly port: number;
  /**
   * `expiry` is the session expiry interval in seconds, and `expiresAt` is the expiry time in
   * seconds since 1970. Each is 0 if mosquitto did not store it.
   */
  readonly expiry: number;
  readonly expiresAt: number;
  readonly subscriptions: Omit<StoredSubscription, "logOffset">[];
  readonly waiting: SavedMessage[];
}

export class SavedState {
  readonly retained: SavedMessage[] = [];
  readonly sessions = new Map<string, SavedSession>();
  /** The number of incoming QoS 2 messages for which the publisher had not yet sent PUBREL. */
  unreleased = 0;
  readonly #messages = new Map<bigint, SavedMessage>();

  /**
   * Reads and parses the database file.
   * @throws Error if the file is unreadable, damaged or in an unsupported format
   */
  constructor(path: string) {
    const { isFile, size } = Deno.statSync(path);
    if (!isFile || size > LARGEST_BYTES) throw new Error("it is no plain file of at most 2GiB");
    const read = Deno.readFileSync(path);
    const bytes = Buffer.from(read.buffer, read.byteOffset, read.length);
    if (bytes.toString("latin1", 0, MAGIC.length) !== MAGIC || bytes.length < VERSION_AT + 4) {
      throw new Error("it is no database of mosquitto");
    }
    const version = bytes.readUInt32BE(VERSION_AT);
    if (version !== 5 && version !== 6) {
      throw new Error(`it is in format ${version}, not in that of mosquitto 1.6 to 2.1`);
    }
    for (let at = VERSION_AT + 4; at < bytes.length;) {
      try {
        const [chunk] = pieces(bytes, at + 8, [bytes.readUInt32BE(at + 4)]);
        this.#take(bytes.readUInt32BE(at), chunk, version);
        at += 8 + chunk.length;
      } catch (error) {
        if (!(error instanceof RangeError || error instanceof MalformedPacket)) throw error;
        throw new Error(`it is cut or damaged at byte ${at}`);
      }
    }
  }

  #take(type: number, chunk: Buffer, version: number): void {
    if (type === Chunk.Message) this.#messages.set(chunk.readBigUInt64LE(0), message(chunk));
    else if (type === Chunk.Client) this.#client(chunk, version);
    else if (type === Chunk.Subscription) this.#subscription(chunk);
    else if (type === Chunk.Delivery || type === Chunk.Retained) {
      // mosquitto does not save its own $SYS messages, but it sometimes saves references to them.
      const saved = this.#messages.get(chunk.readBigUInt64LE(0));
      if (saved === undefined) return;
      if (type === Chunk.Delivery) this.#delivery(chunk, saved);
      else this.retained.push({ ...saved, retain: true });
    }
  }

  #client(chunk: Buffer, version: number): void {
    const [port, userBytes] = [16, 18].map((at) => version === 5 ? 0 : chunk.readUInt16BE(at));
    const [clientId, user] = lastTexts(chunk, chunk.readUInt16BE(14), userBytes);
    const expiresAt = Number(chunk.readBigInt64LE(0));
    const expiry = chunk.readUInt32BE(8);
    this.sessions.set(clientId, {
      clientId,
      user,
      port,
      expiry,
      expiresAt,
      subscriptions: [],
      waiting: [],
    });
  }

  #subscription(chunk: Buffer): void {
    const [clientId, filter] = lastTexts(chunk, chunk.readUInt16BE(4), chunk.readUInt16BE(6));
    this.sessions.get(clientId)?.subscriptions.push({
      filter,
      qos: qosAt(chunk, 8),
      noLocal: (chunk[9] & 4) !== 0,
      retainAsPublished: (chunk[9] & 8) !== 0,
      retainHandling: 0,
      identifier: chunk.readUInt32BE(0) || undefined,
    });
  }

  #delivery(chunk: Buffer, saved: SavedMessage): void {
    const [clientId] = pieces(chunk, 16, [chunk.readUInt16BE(10)]);
    const [state, retainAndDup, outbound] = chunk.subarray(13, 16);
    if (!outbound) this.unreleased++;
    else if (!RECEIVED_STATES.includes(state)) {
      this.sessions.get(`${clientId}`)?.waiting.push({
        ...saved,
        qos: qosAt(chunk, 12),
        retain: retainAndDup >> 4 !== 0,
      });
    }
  }
}

function message(chunk: Buffer): SavedMessage {
  const lengths = [...[22, 24, 26].map((at) => chunk.readUInt16BE(at)), chunk.readUInt32BE(16)];
  const [publisher, _user, topic, payload, rest] = pieces(chunk, 32, lengths);
  const reader = new PacketReader();
  reader.bytes = new Uint8Array(rest);
  reader.end = rest.length;
  return {
    topic: `${topic}`,
    payload: new Uint8Array(payload),
    qos: qosAt(chunk, 30),
    retain: chunk[31] !== 0,
    publisher: `${publisher}`,
    expiresAt: Number(chunk.readBigInt64LE(8)),
    properties: rest.length === 0 ? {} : readProperties(reader, Section.Publish),
  };
}

/**
 * Splits the bytes from offset `at` into pieces of the given lengths. The remaining bytes are
 * returned as one more piece.
 */
function pieces(bytes: Buffer, at: number, lengths: readonly number[]): Buffer[] {
  if (at < 0 || lengths.reduce((sum, length) => sum + length, at) > bytes.length) {
    throw new RangeError("a length reaches beyond its chunk");
  }
  return [...lengths.map((length) => bytes.subarray(at, at += length)), bytes.subarray(at)];
}

/**
 * Reads the two strings at the end of a mosquitto.db record. `first` and `second` are their
 * lengths.
 *
 * Their position is counted from the end of the record. The data before them has a different size
 * on different processors.
 */
function lastTexts(chunk: Buffer, first: number, second: number): string[] {
  return pieces(chunk, chunk.length - first - second, [first, second]).map(String);
}

function qosAt(chunk: Buffer, at: number): QoS {
  if (chunk.readUInt8(at) > 2) throw new RangeError("a QoS is above 2");
  return chunk[at] as QoS;
}
