/** Encodes WebSocket frames (RFC 6455, section 5.2). `WebSocketLink` decides when they are written. */
import { sharedPages } from "../../platform/page_pool.ts";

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

/** Frames at the start of a page, which goes back to `sharedPages` once they are written. */
export interface PagedFrames {
  readonly page: Uint8Array;
  readonly frames: Uint8Array;
}

/**
 * Puts each MQTT packet of a server's output into one binary frame. The standard allows any framing,
 * but Paho C and others read one packet from each frame, and some cannot join continuation frames.
 *
 * The output may be cut anywhere. A packet's fixed header tells the length of its frame, so a large
 * packet passes piece by piece.
 */
export class PacketFramer {
  /** The bytes that the current frame still lacks. */
  #owed = 0;
  /** The start of a fixed header, which waits for the rest of its Remaining Length. */
  #held: Uint8Array | undefined;

  /** While this is true, any other frame would become part of a packet. */
  get insideFrame(): boolean {
    return this.#owed > 0;
  }

  next(piece: Uint8Array): PagedFrames {
    const held = this.#held;
    if (held === undefined) return this.#frame(piece);
    this.#held = undefined;
    const joined = sharedPages.take(held.length + piece.length);
    joined.set(held);
    joined.set(piece, held.length);
    const framed = this.#frame(joined.subarray(0, held.length + piece.length));
    sharedPages.giveBack(joined);
    return framed;
  }

  #frame(piece: Uint8Array): PagedFrames {
    const { length } = piece;
    // The piece is copied behind the room for all headers, and its packets then move forward.
    // Copying them one by one from the piece would allocate a view for each.
    const room = headersSize(piece, this.#owed);
    const page = sharedPages.take(room + length);
    page.set(piece, room);
    let at = this.#owed;
    let to = Math.min(at, length);
    if (room > 0 && to > 0) page.copyWithin(0, room, room + to);
    for (let size; (size = packetSize(piece, at)) > 0; at += size) {
      to = writeHeader(page, to, OPCODE_BINARY, size);
      const count = Math.min(size, length - at);
      if (to < room + at) page.copyWithin(to, room + at, room + at + count);
      to += count;
    }
    if (at < length) this.#held = Uint8Array.from(piece.subarray(at));
    this.#owed = Math.max(0, at - length);
    return { page, frames: page.subarray(0, to) };
  }
}

/** Returns 0 unless `bytes` contain the whole fixed header of a packet at `start`. */
function packetSize(bytes: Uint8Array, start: number): number {
  let remaining = 0;
  for (let at = start + 1, shift = 0; at < bytes.length; at++, shift += 7) {
    remaining |= (bytes[at] & 0x7f) << shift;
    if (bytes[at] < 0x80) return at + 1 - start + remaining;
  }
  return 0;
}

/** Sums the frame headers of the packets from `at` on. */
function headersSize(bytes: Uint8Array, at: number): number {
  let sum = 0;
  for (let size; (size = packetSize(bytes, at)) > 0; at += size) sum += headerSize(size);
  return sum;
}

/** A client puts each piece of its output into one frame, wherever the packets end. */
export function maskedPiece(piece: Uint8Array): PagedFrames {
  const page = sharedPages.take(LONGEST_HEADER_BYTES + piece.length);
  return { page, frames: frame("client", OPCODE_BINARY, piece, page) };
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
