/** The boundaries of MQTT packets, and WebSocket frames of under 126 bytes. */

/** Returns Infinity if the Remaining Length of the packet at `start` is incomplete. */
export function packetEnd(bytes: Uint8Array, start: number, have: number): number {
  let length = 0;
  for (let at = start + 1, shift = 0; at < have; at++, shift += 7) {
    length |= (bytes[at] & 0x7f) << shift;
    if (bytes[at] < 0x80) return at + 1 + length;
  }
  return Infinity;
}

export function bodyAt(packet: Uint8Array): number {
  let at = 1;
  while (packet[at] >= 0x80) at++;
  return at + 1;
}

/** Frames are cut from one buffer, which is far larger than all that are unsent at a time. */
const frames = new Uint8Array(64 * 1024);
let framesAt = 0;

/** A client's frame is `masked`, here with zeros. */
export function frame(packet: Uint8Array, masked: boolean): Uint8Array {
  const header = masked ? [0x82, 0x80 | packet.length, 0, 0, 0, 0] : [0x82, packet.length];
  const size = header.length + packet.length;
  const start = framesAt + size > frames.length ? 0 : framesAt;
  frames.set(header, start);
  frames.set(packet, start + header.length);
  framesAt = start + size;
  return frames.subarray(start, framesAt);
}

/** Moves the contents of whole frames to the front, and returns their length. */
export function unframe(bytes: Uint8Array): number {
  let filled = 0;
  for (let at = 0; at < bytes.length;) {
    const length = bytes[at + 1] & 0x7f;
    const masked = bytes[at + 1] >= 0x80;
    const mask = masked ? bytes.slice(at + 2, at + 6) : undefined;
    at += masked ? 6 : 2;
    for (let i = 0; i < length; i++) bytes[filled++] = bytes[at++] ^ (mask?.[i & 3] ?? 0);
  }
  return filled;
}

export async function writeAll(conn: Deno.Conn, bytes: Uint8Array): Promise<void> {
  let written = await conn.write(bytes);
  while (written < bytes.length) written += await conn.write(bytes.subarray(written));
}
