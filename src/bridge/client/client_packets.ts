/** A bridge rarely sends these packets, so the code favours simplicity over speed. */
import { copyLabel } from "../../broker/peers/copy_label.ts";
import { BRIDGE_GREETING, FEATURES_HEADER } from "../../broker/peers/features.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import { BRIDGE_BIT } from "../../mqtt/codec/decode.ts";
import { PropertyId } from "../../mqtt/codec/properties.ts";
import { PacketType } from "../../mqtt/packet.ts";

const CLEAN_START = 0x02;
const RETAINED_WILL_AT_QOS_1 = 0x2c;
const HAS_PASSWORD = 0x40;
const HAS_USER = 0x80;

const NO_LOCAL = 0x04;
const RETAIN_AS_PUBLISHED = 0x08;
const RETAINED_IF_NEW = 0x10;

export const PINGREQ = packet(PacketType.Pingreq << 4, []);
export const DISCONNECT = packet(PacketType.Disconnect << 4, []);

/**
 * The packet sets no Maximum Packet Size, because the remote broker would silently drop messages
 * above that size.
 * @param greeting whether to send the User Properties by which two saguin brokers recognise each other
 * @param asBridge whether to set the bit of the protocol level that marks the client as a bridge
 * @param copyId is sent with the greeting if the broker runs on a restored copy
 */
export function connectPacket(
  bridge: BridgeConfiguration,
  level: 4 | 5,
  password: Uint8Array | undefined,
  greeting = true,
  asBridge = false,
  copyId?: string,
): Uint8Array {
  const { statusTopic, user, cleanSession } = bridge;
  const expiry = cleanSession ? 0 : bridge.sessionExpiryMs / 1_000;
  return packet(PacketType.Connect << 4, [
    ...field("MQTT"),
    asBridge ? level | BRIDGE_BIT : level,
    (statusTopic ? RETAINED_WILL_AT_QOS_1 : 0) | (user ? HAS_USER : 0) |
    (password ? HAS_PASSWORD : 0) | (cleanSession ? CLEAN_START : 0),
    ...twoBytes(bridge.keepAliveMs / 1_000),
    ...properties(level, [
      ...[PropertyId.SessionExpiry, ...twoBytes(expiry >>> 16), ...twoBytes(expiry)],
      ...[PropertyId.ReceiveMaximum, ...twoBytes(bridge.receiveMaximum)],
      ...greeting
        ? [
          ...[PropertyId.UserProperty, ...BRIDGE_GREETING.flatMap(field)],
          ...[PropertyId.UserProperty, ...FEATURES_HEADER.flatMap(field)],
          ...copyId ? [PropertyId.UserProperty, ...copyLabel(copyId).flatMap(field)] : [],
        ]
        : [],
    ]),
    ...field(bridge.clientId),
    ...statusTopic ? [...properties(level), ...field(statusTopic), ...field("offline")] : [],
    ...user ? field(user) : [],
    ...password ? field(password) : [],
  ]);
}

/** @param again true to ask for the retained messages even if the subscription already exists */
export function subscribePacket(
  level: 4 | 5,
  id: number,
  filters: readonly string[],
  qosOf: (filter: string) => number,
  again = false,
): Uint8Array {
  const handling = again ? 0 : RETAINED_IF_NEW;
  const options = level === 5 ? NO_LOCAL | RETAIN_AS_PUBLISHED | handling : 0;
  const subscriptions = filters.flatMap((filter) => [...field(filter), options | qosOf(filter)]);
  const body = [...twoBytes(id), ...properties(level), ...subscriptions];
  return packet(PacketType.Subscribe << 4 | 2, body);
}

export function unsubscribePacket(level: 4 | 5, id: number, filter: string): Uint8Array {
  const body = [...twoBytes(id), ...properties(level), ...field(filter)];
  return packet(PacketType.Unsubscribe << 4 | 2, body);
}

function packet(first: number, body: readonly number[]): Uint8Array {
  return Uint8Array.from([first, ...variableLength(body.length), ...body]);
}

function properties(level: 4 | 5, bytes: readonly number[] = []): number[] {
  return level === 4 ? [] : [...variableLength(bytes.length), ...bytes];
}

function variableLength(value: number): number[] {
  return value < 0x80 ? [value] : [value & 0x7f | 0x80, ...variableLength(value >>> 7)];
}

function twoBytes(value: number): number[] {
  return [value >>> 8 & 0xff, value & 0xff];
}

function field(value: string | Uint8Array): number[] {
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  if (bytes.length > 0xffff) throw new RangeError(`${bytes.length} bytes fit no field of MQTT`);
  return [...twoBytes(bytes.length), ...bytes];
}
