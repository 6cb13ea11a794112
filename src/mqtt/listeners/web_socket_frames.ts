/** Encodes WebSocket frames (RFC 6455, section 5.2). `WebSocketLink` decides when they are written. */
import type { PacketFraming } from "../../listeners/byte_link.ts";
import type { OutputBuffer } from "../../platform/output_buffer.ts";

export const OPCODE_CONTINUATION = 0x0;
export const OPCODE_TEXT = 0x1;
export const OPCODE_BINARY = 0x2;
export const OPCODE_CLOSE = 0x8;
export const OPCODE_PING = 0x9;
export const OPCODE_PONG = 0xa;

export const FIN = 0x80;
export const MASKED = 0x80;

/** Two fixed bytes, eight for the length and four for the mask. */
export const LONGEST_HEADER_BYTES = 14;

/**
 * Puts each MQTT packet of a server's output into one binary frame. The standard allows any framing,
 * but Paho C and others read one packet from each frame, and some cannot join continuation frames.
 *
 * The headers are written while the packets are encoded. Inserting them afterwards would move every
 * packet again, which costs a burst to many subscribers an eighth of its rate.
 */
export class PacketFramer implements PacketFraming {
  lastHeaderBytes = 0;
  /** How much of the current frame's header has passed. It is 0 once the header is complete. */
  #headerHave = 0;
  #headerNeeds = 2;
  /** The payload bytes that the current frame still lacks. */
  #owed = 0;

  begin(out: OutputBuffer, size: number, reserved: number): void {
    out.reserve(headerSize(size) + reserved);
    out.at = writeHeader(out.page, out.at, OPCODE_BINARY, size);
  }

  /** While this is true, any other frame would become part of a packet. */
  get insideFrame(): boolean {
    return this.#headerHave > 0 || this.#owed > 0;
  }

  /** Follows the frames through the next piece of output, which may be cut anywhere. */
  pass(piece: Uint8Array): void {
    let have = this.#headerHave;
    let owed = this.#owed;
    let headerBytes = 0;
    for (let at = 0; at < piece.length;) {
      if (have === 0 && owed > 0) {
        const count = Math.min(owed, piece.length - at);
        at += count;
        owed -= count;
        continue;
      }
      // Most headers are short and whole, and need not be read byte by byte.
      if (have === 0 && at + 4 <= piece.length && piece[at + 1] < 127) {
        const size = piece[at + 1] < 126 ? 2 : 4;
        owed = size === 2 ? piece[at + 1] : piece[at + 2] << 8 | piece[at + 3];
        at += size;
        headerBytes += size;
        continue;
      }
      const byte = piece[at++];
      headerBytes++;
      have++;
      if (have === 2) {
        this.#headerNeeds = byte < 126 ? 2 : byte === 126 ? 4 : 10;
        if (byte < 126) owed = byte;
      } else if (have > 2) owed = owed << 8 | byte;
      if (have === this.#headerNeeds) have = 0;
    }
    this.#headerHave = have;
    this.#owed = owed;
    this.lastHeaderBytes = headerBytes;
  }
}

/** Encodes one frame, into `page` if it is given. Only a client masks the payload. */
export function frame(
  side: "server" | "client",
  opcode: number,
  payload: Uint8Array,
  page?: Uint8Array,
): Uint8Array {
  const { length } = payload;
  const total = headerSize(length) + (side === "client" ? 4 : 0) + length;
  const bytes = page?.subarray(0, total) ?? new Uint8Array(total);
  const size = writeHeader(bytes, 0, opcode, length);
  if (side === "server") bytes.set(payload, size);
  else {
    bytes[1] |= MASKED;
    const mask = crypto.getRandomValues(bytes.subarray(size, size + 4));
    for (let i = 0; i < length; i++) bytes[size + 4 + i] = payload[i] ^ mask[i & 3];
  }
  return bytes;
}

function headerSize(length: number): number {
  return length < 126 ? 2 : length < 0x1_0000 ? 4 : 10;
}

/** Writes a header without a mask, and returns where it ends. */
function writeHeader(bytes: Uint8Array, at: number, opcode: number, length: number): number {
  const size = headerSize(length);
  bytes[at] = FIN | opcode;
  bytes[at + 1] = size === 2 ? length : size === 4 ? 126 : 127;
  for (let i = size - 1; i >= 2; i--, length >>>= 8) bytes[at + i] = length;
  return at + size;
}
