/** Parses the chunk of mosquitto.db that holds one message. */
import type { Buffer } from "node:buffer";
import { MalformedPacket } from "../mqtt/codec/fault.ts";
import { PacketReader } from "../mqtt/codec/primitives.ts";
import { PropertyId } from "../mqtt/codec/properties.ts";
import { hasWildcard } from "../mqtt/codec/text.ts";
import type { PublishProperties, QoS } from "../storage/record.ts";
import { pieces } from "./database_file.ts";

export interface SavedMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly publisher: string;
  /** The expiry time in seconds since 1970, or 0 if the message never expires. */
  readonly expiresAt: number;
  readonly properties: PublishProperties;
  readonly userProperties: readonly [string, string][];
  /** True if a property was left out because MQTT forbids its value. */
  readonly lostProperty: boolean;
  /** The size of the chunk, which is close to that of the message's PUBLISH packet. */
  readonly bytes: number;
}

/** @throws RangeError if the chunk is damaged */
export function savedMessage(chunk: Buffer): SavedMessage {
  const lengths = [...[22, 24, 26].map((at) => chunk.readUInt16BE(at)), chunk.readUInt32BE(16)];
  const [publisher, _user, topic, payload, rest] = pieces(chunk, 32, lengths);
  const { properties, userProperties, lostProperty } = new SavedProperties(rest);
  return {
    topic: `${topic}`,
    payload: new Uint8Array(payload.buffer, payload.byteOffset, payload.length),
    qos: qosAt(chunk, 30),
    retain: chunk[31] !== 0,
    publisher: `${publisher}`,
    expiresAt: Number(chunk.readBigInt64LE(8)),
    properties,
    userProperties,
    lostProperty,
    bytes: chunk.length,
  };
}

export function qosAt(chunk: Buffer, at: number): QoS {
  if (chunk.readUInt8(at) > 2) throw new RangeError("a QoS is above 2");
  return chunk[at] as QoS;
}

/**
 * mosquitto stores some values that MQTT forbids, such as an empty Response Topic. Such a property
 * is dropped, and the others are kept.
 */
class SavedProperties {
  readonly properties: { -readonly [K in keyof PublishProperties]: PublishProperties[K] } = {};
  readonly userProperties: [string, string][] = [];
  lostProperty = false;

  constructor(bytes: Buffer) {
    if (bytes.length === 0) return;
    const reader = new PacketReader();
    reader.bytes = new Uint8Array(bytes);
    reader.end = bytes.length;
    try {
      const length = reader.variableByteInteger();
      reader.end = Math.min(reader.at + length, bytes.length);
      while (reader.at < reader.end) if (!this.#take(reader)) this.lostProperty = true;
    } catch (error) {
      if (!(error instanceof MalformedPacket)) throw error;
      this.lostProperty = true;
    }
  }

  /** Returns false if the property cannot be imported. */
  #take(reader: PacketReader): boolean {
    const { properties } = this;
    switch (reader.byte()) {
      case PropertyId.PayloadFormat: {
        const format = reader.byte();
        if (format <= 1) properties.payloadFormat = format as 0 | 1;
        return format <= 1;
      }
      case PropertyId.ContentType:
        properties.contentType = reader.textOrUndefined();
        return properties.contentType !== undefined;
      case PropertyId.ResponseTopic: {
        const topic = reader.textOrUndefined();
        if (!topic || hasWildcard(topic)) return false;
        properties.responseTopic = topic;
        return true;
      }
      case PropertyId.CorrelationData:
        properties.correlationData = reader.binary();
        return true;
      case PropertyId.UserProperty: {
        const name = reader.textOrUndefined();
        const value = reader.textOrUndefined();
        if (name === undefined || value === undefined) return false;
        this.userProperties.push([name, value]);
        return true;
      }
      case PropertyId.MessageExpiry:
        // The chunk has the expiry time in a field of its own.
        reader.fourByteInteger();
        return true;
      default:
        // The length of an unknown property is unknown too, so nothing after it can be read.
        reader.at = reader.end;
        return false;
    }
  }
}
