/**
 * Formats MQTT packets for the packet trace in the log. It leaves out user names, passwords and
 * payloads.
 */
import type { BorrowedDelivery } from "../broker/session/link.ts";
import { sharedInner } from "../topics/filter.ts";
import { packetTrace } from "../broker/diagnostics/trace.ts";
import type { LogFields } from "../platform/log/log.ts";
import { type InboundPacket, PacketType } from "./packet.ts";

export interface TracedConnection {
  readonly name: string;
  readonly address: string;
}

interface TraceState {
  clientId?: string;
  /**
   * The topics of recent packets, by direction and packet identifier. An acknowledgement contains
   * no topic, so a trace that filters by topic looks the topic up here.
   */
  readonly topics: Map<string, readonly string[]>;
}

/** The most packets whose topics are remembered for one connection. */
const MOST_REMEMBERED = 256;
const MOST_FILTERS = 100;

const NAMES = new Map(
  Object.entries(PacketType).map(([name, type]) => [+type, name.toUpperCase()]),
);
/** The packet types that the initiator of an exchange sends, as opposed to the replies. */
const OF_SENDER: readonly number[] = [
  PacketType.Publish,
  PacketType.Pubrel,
  PacketType.Subscribe,
  PacketType.Unsubscribe,
];

const states = new WeakMap<TracedConnection, TraceState>();

function stateOf(connection: TracedConnection): TraceState {
  return states.getOrInsertComputed(connection, () => ({ topics: new Map() }));
}

function note(
  connection: TracedConnection,
  direction: "in" | "out",
  type: number,
  fields: LogFields,
  own?: readonly string[],
): void {
  const { clientId, topics: remembered } = stateOf(connection);
  const { name, address } = connection;
  const client = name === address ? clientId ?? "" : name;
  const key = `${(direction === "in") === OF_SENDER.includes(type)} ${fields.packet_id}`;
  if (own !== undefined && fields.packet_id !== undefined) {
    remembered.delete(key);
    remembered.set(key, own);
    if (remembered.size > MOST_REMEMBERED) remembered.delete(remembered.keys().next().value!);
  }
  packetTrace.packet({
    names: [client],
    topics: own ?? remembered.get(key) ?? [],
    fields: { client, direction, type: NAMES.get(type), ...fields },
  });
}

/** The Topic Alias of a PUBLISH must be resolved already. */
export function traceReceived(connection: TracedConnection, packet: InboundPacket): void {
  const received = (fields: LogFields, topics?: readonly string[]) =>
    note(connection, "in", packet.type, fields, topics);
  const plain = (filter: string) => [sharedInner(filter) ?? filter];
  switch (packet.type) {
    case PacketType.Connect:
      stateOf(connection).clientId = packet.clientId;
      return received({
        address: connection.address,
        protocol_level: packet.level,
        clean_start: packet.cleanStart,
        keep_alive: packet.keepAlive,
        session_expiry: packet.sessionExpiry,
        will_topic: packet.will?.topic,
      }, packet.will && [packet.will.topic]);
    case PacketType.Publish: {
      const { topic, qos, retain, dup, packetId, payload } = packet;
      const fields = { topic, qos, retain, dup, packet_id: packetId || undefined };
      return received({ ...fields, bytes: payload.length }, [topic]);
    }
    case PacketType.Subscribe:
      for (const { filter, qos } of packet.subscriptions.slice(0, MOST_FILTERS)) {
        received({ filter, qos, packet_id: packet.packetId }, plain(filter));
      }
      return;
    case PacketType.Unsubscribe:
      for (const filter of packet.filters.slice(0, MOST_FILTERS)) {
        received({ filter, packet_id: packet.packetId }, plain(filter));
      }
      return;
    default:
      return received({
        packet_id: "packetId" in packet ? packet.packetId : undefined,
        code: "reasonCode" in packet ? packet.reasonCode : undefined,
      });
  }
}

export function traceDelivery(
  connection: TracedConnection,
  { message: { topic, payload }, qos, retain }: BorrowedDelivery,
  packetId: number,
  dup: boolean,
): void {
  const fields = { topic, qos, retain, dup, packet_id: qos === 0 ? undefined : packetId };
  note(connection, "out", PacketType.Publish, { ...fields, bytes: payload.length }, [topic]);
}

export function traceSent(connection: TracedConnection, type: number, fields: LogFields): void {
  note(connection, "out", type, fields);
}
