import { digest } from "../../broker/publishing/relays.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { Incoming } from "../client/server_packets.ts";

/** Knows what a peer sends again because an acknowledgement was lost with a connection. */
export class Redeliveries {
  /** By packet identifier, oldest first. */
  readonly #seen = new Map<number, string>();

  /** Notes a delivery among the last `most`. True when it says DUP and is known. */
  repeats(packet: Incoming, id: string | undefined, most: number): boolean {
    if (packet.qos === 0) return false;
    const content = `${digest(packet)} ${id}`;
    const known = packet.dup && this.#seen.get(packet.packetId) === content;
    this.#seen.delete(packet.packetId);
    this.#seen.set(packet.packetId, content);
    for (const oldest of this.#seen.keys()) {
      if (this.#seen.size <= most) break;
      this.#seen.delete(oldest);
    }
    return known;
  }

  /** PUBREL has come: whatever follows under this identifier is new. */
  released(packetId: number): void {
    this.#seen.delete(packetId);
  }

  clear(): void {
    this.#seen.clear();
  }
}

/** How long an echo is waited for, and for how many. */
const ECHO_MS = 30_000;
const MOST_ECHOES = 16_384;

/** MQTT 3.1.1 has no No Local: what the bridge sends under a filter of its own comes back once. */
export class Echoes {
  readonly #awaited = new Map<string, { count: number; until: number }>();

  constructor(private readonly clock: Clock) {}

  expect(message: Message): void {
    if (this.#awaited.size >= MOST_ECHOES) this.clear();
    const key = `${digest(message)} ${message.topic}`;
    const count = (this.#current(key)?.count ?? 0) + 1;
    this.#awaited.set(key, { count, until: this.clock.monotonic() + ECHO_MS });
  }

  /** True for the echo of something that was sent. */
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
