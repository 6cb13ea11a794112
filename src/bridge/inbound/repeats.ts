import type { Clock } from "../../platform/time/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { Incoming } from "../client/server_packets.ts";
import { digest } from "../../broker/publishing/messages.ts";
import { publishedHeaders } from "../../broker/session/delivery.ts";

interface SeenPacket {
  /** A digest of the topic, the payload and the `saguin-id`. */
  readonly content: string;
  readonly hasId: boolean;
  /** The number of the connection on which it came without the DUP flag, if it did. */
  readonly firstTryOn: number | undefined;
  acknowledged: boolean;
}

/**
 * Detects the messages that the peer sends again under their packet identifiers. Equal content proves
 * a repeat only until the peer may reuse the identifier, because a new command can read like the last.
 */
export class Redeliveries {
  /** The recent QoS 1 messages by packet identifier, oldest first. */
  readonly #seen = new Map<number, SeenPacket>();
  /** The content of the QoS 2 messages that wait for their PUBREL. Only the identifiers bound them. */
  readonly #unreleased = new Map<number, string>();
  #connection = 0;

  opened(sessionPresent: boolean): void {
    this.#connection++;
    if (sessionPresent) return;
    this.#seen.clear();
    this.#unreleased.clear();
  }

  /** Returns true for a redelivery. Also remembers the packet, among at most `most` at QoS 1. */
  repeats(packet: Incoming, most: number): boolean {
    const { qos, packetId, dup, topic, payload, properties } = packet;
    if (qos === 0) return false;
    const id = publishedHeaders(properties.userProperties).messageId;
    const content = digest({ topic: `${topic}\0${id ?? ""}`, payload });
    const before = qos === 2 ? this.#unreleased.get(packetId) : this.#resendable(packetId);
    this.#seen.delete(packetId);
    this.#unreleased.delete(packetId);
    if (qos === 2) this.#unreleased.set(packetId, content);
    else {
      const firstTryOn = dup ? undefined : this.#connection;
      this.#seen.set(packetId, {
        content,
        hasId: id !== undefined,
        firstTryOn,
        acknowledged: false,
      });
    }
    for (const oldest of this.#seen.keys()) {
      if (this.#seen.size <= most) break;
      this.#seen.delete(oldest);
    }
    return dup && before === content;
  }

  /**
   * Returns the content that makes a QoS 1 resend a repeat. After its PUBACK, an identifier stands for a
   * new message, even with the DUP flag (MQTT-4.3.2-5). Two facts still prove a repeat: a `saguin-id`, and
   * a first try on this connection, which would have brought the first try of a new message too.
   */
  #resendable(packetId: number): string | undefined {
    const seen = this.#seen.get(packetId);
    if (seen === undefined) return undefined;
    const isProof = !seen.acknowledged || seen.hasId || seen.firstTryOn === this.#connection;
    return isProof ? seen.content : undefined;
  }

  acknowledged(packetId: number): void {
    const seen = this.#seen.get(packetId);
    if (seen !== undefined) seen.acknowledged = true;
  }

  /** After its PUBREL, the peer may reuse the identifier for a new message. */
  released(packetId: number): void {
    this.#unreleased.delete(packetId);
  }
}

const ECHO_MS = 30_000;
const MOST_ECHOES = 16_384;

/**
 * Detects the bridge's own messages when the peer sends them back. MQTT 3.1.1 has no No Local
 * option, so a forwarded message comes back once if it matches one of the bridge's subscriptions.
 */
export class Echoes {
  readonly #awaited = new Map<string, { count: number; until: number }>();

  constructor(private readonly clock: Clock) {}

  expect(message: Message): void {
    if (this.#awaited.size >= MOST_ECHOES) this.clear();
    const key = `${digest(message)} ${message.topic}`;
    const count = (this.#current(key)?.count ?? 0) + 1;
    this.#awaited.set(key, { count, until: this.clock.monotonic() + ECHO_MS });
  }

  /** Each sent message is matched only once. */
  swallows(packet: Incoming): boolean {
    if (this.#awaited.size === 0) return false;
    const key = `${digest(packet)} ${packet.topic}`;
    const awaited = this.#current(key);
    if (awaited === undefined || --awaited.count === 0) this.#awaited.delete(key);
    return awaited !== undefined;
  }

  clear(): void {
    this.#awaited.clear();
  }

  #current(key: string) {
    const awaited = this.#awaited.get(key);
    return awaited && awaited.until > this.clock.monotonic() ? awaited : undefined;
  }
}
