/** A subscriber that follows MQTT 5 section 4.3.3 to the letter, over any number of connections. */
import assert from "node:assert/strict";
import { text } from "./house.ts";
import type { ServerPacket } from "./mqtt_bytes.ts";
import type { WireClient } from "./wire.ts";

export class Receiver {
  /** What the application was given, as `topic payload`. */
  readonly got: string[] = [];
  /** The identifiers of QoS 2 messages that wait for PUBREL. */
  readonly held = new Set<number>();

  /** Takes one packet. With `answer` false the answer is lost on its way. */
  async take(client: WireClient, packet: ServerPacket, answer = true): Promise<void> {
    if (packet.type === "pubrel") {
      this.held.delete(packet.packetId);
      if (answer) await client.pubcomp(packet.packetId);
      return;
    }
    assert.ok(packet.type === "publish", `got a ${packet.type} among deliveries`);
    const { qos, packetId, topic } = packet;
    if (qos < 2 || !this.held.has(packetId)) this.got.push(`${topic} ${text(packet)}`);
    if (qos === 2) this.held.add(packetId);
    if (answer && qos === 1) await client.puback(packetId);
    if (answer && qos === 2) await client.pubrec(packetId);
  }

  /** Takes the next `count` packets, and answers those for which `answers` is true. */
  async read(
    client: WireClient,
    count: number,
    answers: (packet: ServerPacket) => boolean = () => true,
  ): Promise<void> {
    for (let i = 0; i < count; i++) {
      const packet = await client.next();
      await this.take(client, packet, answers(packet));
    }
  }

  /** Answers everything until each of `wanted` has come and no exchange is open. */
  async readUntil(client: WireClient, ...wanted: string[]): Promise<void> {
    while (this.held.size > 0 || !wanted.every((each) => this.got.includes(each))) {
      await this.read(client, 1);
    }
  }

  /** The payloads that the application was given under `topic`. */
  of(topic: string): string[] {
    return this.got.filter((each) => each.startsWith(`${topic} `)).map((each) =>
      each.slice(topic.length + 1)
    );
  }
}
