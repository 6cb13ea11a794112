import { MalformedPacket } from "./fault.ts";
import { decodeText, hasWildcard, type TopicCache } from "./text.ts";
import { Reason, type ReasonCode } from "../../broker/refusals/reason.ts";

/** The largest Variable Byte Integer (1.5.5). */
export const LARGEST_VARIABLE_BYTE_INTEGER = 268_435_455;
/** The longest UTF-8 string or binary value, in bytes (1.5.4, 1.5.6). */
export const LONGEST_FIELD_BYTES = 65_535;

/** Up to this many bytes, copying in a loop is faster than `slice`. */
const FEW_BYTES = 64;

export const NO_BYTES: Uint8Array = new Uint8Array(0);

/**
 * Reads the fields of one MQTT packet from a range of bytes (MQTT 5, section 1.5). Its methods
 * throw `MalformedPacket` on invalid input.
 */
export class PacketReader {
  bytes: Uint8Array = NO_BYTES;
  at = 0;
  end = 0;
  /** Every decoding error includes `level` and `inConnect`, because the reply depends on them. */
  level: number | undefined = undefined;
  inConnect = true;

  fail(code: ReasonCode, reason: string, returnCode?: number): never {
    throw new MalformedPacket(code, reason, this.level, this.inConnect, returnCode);
  }

  byte(): number {
    if (this.at >= this.end) this.overrun();
    return this.bytes[this.at++];
  }

  twoByteInteger(): number {
    const at = this.at;
    if (at + 2 > this.end) this.overrun();
    this.at = at + 2;
    return (this.bytes[at] << 8) | this.bytes[at + 1];
  }

  fourByteInteger(): number {
    const at = this.at;
    if (at + 4 > this.end) this.overrun();
    this.at = at + 4;
    const { bytes } = this;
    return bytes[at] * 0x1000000 +
      ((bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3]);
  }

  /** Section 1.5.5 allows at most four bytes and requires the shortest encoding. */
  variableByteInteger(): number {
    let value = 0;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.byte();
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        if (byte === 0 && shift > 0) {
          this.fail(
            Reason.MalformedPacket,
            "a Variable Byte Integer is longer than its value needs",
          );
        }
        return value;
      }
    }
    this.fail(Reason.MalformedPacket, "a Variable Byte Integer is longer than four bytes");
  }

  /** Reads Binary Data and returns a copy, because the value outlives the read buffer. */
  binary(): Uint8Array {
    const { bytes } = this;
    const end = this.#fieldEnd();
    const start = this.at;
    this.at = end;
    if (end - start > FEW_BYTES) return bytes.slice(start, end);
    const copy = new Uint8Array(end - start);
    for (let i = start; i < end; i++) copy[i - start] = bytes[i];
    return copy;
  }

  /** `what` names the field in the error message. */
  text(what: string): string {
    const text = this.textOrUndefined();
    if (text === undefined) {
      this.fail(Reason.MalformedPacket, `the ${what} is not a UTF-8 string without U+0000`);
    }
    return text;
  }

  /** Returns undefined for an invalid string (section 1.5.4), so the caller chooses the error. */
  textOrUndefined(): string | undefined {
    const end = this.#fieldEnd();
    const start = this.at;
    this.at = end;
    return decodeText(this.bytes, start, end);
  }

  /** Returns undefined if the string is invalid, and throws if the topic contains a wildcard. */
  topicOrUndefined(topics: TopicCache): string | undefined {
    const end = this.#fieldEnd();
    const start = this.at;
    this.at = end;
    const known = topics.find(this.bytes, start, end);
    if (known !== undefined) return known;
    const topic = decodeText(this.bytes, start, end);
    if (topic === undefined) return undefined;
    if (hasWildcard(topic)) this.fail(Reason.ProtocolError, "a PUBLISH topic has a wildcard");
    topics.keep(topic, end - start);
    return topic;
  }

  #fieldEnd(): number {
    const end = this.twoByteInteger() + this.at;
    if (end > this.end) this.overrun();
    return end;
  }

  /** Returns the remaining bytes of the packet as a view, without copying them. */
  rest(): Uint8Array {
    const { bytes, at, end } = this;
    this.at = end;
    return bytes.subarray(at, end);
  }

  finish(): void {
    if (this.at !== this.end) {
      this.fail(Reason.MalformedPacket, "bytes follow the last field of the packet");
    }
  }

  overrun(): never {
    this.fail(Reason.MalformedPacket, "a field runs past the end of the packet");
  }
}

export function variableByteIntegerSize(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x200000 ? 3 : 4;
}
