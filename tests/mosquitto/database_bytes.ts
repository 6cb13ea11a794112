/** Writes the chunks of mosquitto.db, after the structures in mosquitto's `persist.h`. */
import { Buffer } from "node:buffer";

export const State = { Sent: 5, Unreleased: 7, Received: 9, Queued: 11 } as const;

function big(bytes: number, value: number): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
}

function little(value: bigint | number): Buffer {
  const buffer = Buffer.alloc(8);
  buffer.writeBigUInt64LE(BigInt(value));
  return buffer;
}

function length(text: string): Buffer {
  return big(2, Buffer.byteLength(text));
}

export function chunk(type: number, ...parts: (Uint8Array | string | number[])[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part as string)));
  return Buffer.concat([big(4, type), big(4, body.length), body]);
}

export function database(chunks: readonly Uint8Array[], version = 6): Buffer {
  const magic = Buffer.from("\x00\xb5\x00mosquitto db", "latin1");
  const settings = chunk(1, little(1_000_000), [1, 8, 0, 0, 0, 0, 0, 0]);
  return Buffer.concat([magic, big(4, 0), big(4, version), settings, ...chunks]);
}

export function text(value: string): number[] {
  return [...length(value), ...Buffer.from(value)];
}

export function message(id: bigint | number, topic: string, payload: string, {
  qos = 1,
  retain = false,
  publisher = "sender",
  user = "",
  expiresAt = 0,
  properties = [] as number[],
} = {}): Buffer {
  return chunk(
    2,
    little(id),
    little(expiresAt),
    big(4, Buffer.byteLength(payload)),
    big(2, 0x0102),
    ...[publisher, user, topic].map(length),
    big(2, 0x0304),
    [qos, Number(retain)],
    publisher + user + topic + payload,
    properties.length > 0 ? [properties.length, ...properties] : [],
  );
}

export function delivery(id: bigint | number, clientId: string, {
  qos = 1,
  packetId = 1,
  state = State.Queued as number,
  retain = false,
  dup = false,
} = {}): Buffer {
  const flags = [qos, state, Number(retain) << 4 | Number(dup), Number(state !== State.Unreleased)];
  return chunk(3, little(id), big(2, packetId), length(clientId), flags, clientId);
}

export function retained(id: bigint | number): Buffer {
  return chunk(4, little(id));
}

export function subscription(
  clientId: string,
  filter: string,
  { qos = 1, options = 0, identifier = 0 } = {},
): Buffer {
  const lengths = [length(clientId), length(filter)];
  return chunk(5, big(4, identifier), ...lengths, [qos, options, 0, 0], clientId + filter);
}

/** `padding` is 4 bytes on a 64-bit machine, and none on a 32-bit x86. */
export function client(
  clientId: string,
  { user = "", port = 0, expiry = 3_600, expiresAt = 0, padding = 4, version = 6 } = {},
): Buffer {
  const head = [little(expiresAt), big(4, expiry), big(2, 0x0506), length(clientId)];
  if (version === 5) return chunk(6, ...head, clientId);
  return chunk(6, ...head, big(2, port), length(user), Buffer.alloc(padding), clientId + user);
}
