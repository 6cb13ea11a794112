/** A client that reads all the time and answers what it gets, as a client library does. */
import assert from "node:assert/strict";
import {
  type ConnectOptions,
  encodeDisconnect,
  encodePuback,
  encodePubcomp,
  encodePublish,
  encodePubrec,
  encodePubrel,
  encodeSubscribe,
  join,
  type ServerPacket,
} from "./mqtt_bytes.ts";
import { within } from "./wait.ts";
import { type Received, WireClient } from "./wire.ts";

const HOUR_MS = 3_600_000;

export class EagerClient implements Disposable {
  readonly received: Received<"publish">[] = [];
  /** Resolves, with the cause, when the connection is gone. */
  readonly ended: Promise<unknown>;
  readonly #answers = new Map<number, (code: number) => void>();
  #packetId = 0;
  #unsent: Uint8Array[] = [];
  #sending = Promise.resolve();
  #leaving = false;

  private constructor(
    private readonly wire: WireClient,
    private readonly hears?: (packet: Received<"publish">) => void,
  ) {
    this.ended = this.#read().catch((cause) => cause).finally(() => wire.close());
  }

  /** With `hears`, deliveries go there just before they are acknowledged, and not into `received`. */
  static async connected(
    port: number,
    options: ConnectOptions,
    hears?: (packet: Received<"publish">) => void,
  ): Promise<EagerClient> {
    return new EagerClient(await WireClient.connected(port, options), hears);
  }

  /** Resolves when the exchange is over: at once at QoS 0. */
  async publish(topic: string, payload: string, qos: number, retain = false): Promise<void> {
    if (qos === 0) return this.#send(encodePublish({ topic, payload, retain }));
    await this.#ask((packetId) => encodePublish({ topic, payload, qos, retain, packetId }));
  }

  subscribe(filter: string, qos: number): Promise<void> {
    return this.#ask((packetId) => encodeSubscribe({ packetId, subscriptions: [{ filter, qos }] }));
  }

  /** A clean DISCONNECT; what arrives from now on is neither heard nor acknowledged. */
  async leave(sessionExpiry?: number): Promise<void> {
    this.#leaving = true;
    this.#send(encodeDisconnect({ reasonCode: 0, properties: { sessionExpiry } }));
    await within("the close", this.ended);
  }

  [Symbol.dispose](): void {
    this.#leaving = true;
    this.wire.close();
  }

  async #ask(packet: (packetId: number) => Uint8Array): Promise<void> {
    const packetId = this.#packetId = this.#packetId % 65_535 + 1;
    this.#send(packet(packetId));
    const answer = new Promise<number>((resolve) => this.#answers.set(packetId, resolve));
    const code = await within(`the answer to packet ${packetId}`, answer);
    assert.ok(code < 0x80, `packet ${packetId} was refused with 0x${code.toString(16)}`);
  }

  #send(bytes: Uint8Array): void {
    if (this.#unsent.push(bytes) > 1) return;
    this.#sending = this.#sending.then(() => this.wire.send(join(...this.#unsent.splice(0))))
      .catch(() => this.wire.close());
  }

  async #read(): Promise<void> {
    for (;;) {
      for (const packet of await this.wire.some(HOUR_MS)) if (!this.#leaving) this.#take(packet);
    }
  }

  #take(packet: ServerPacket): void {
    if (!("packetId" in packet)) return;
    const { packetId } = packet;
    if (packet.type === "publish") {
      if (this.hears === undefined) this.received.push(packet);
      else this.hears(packet);
      if (packet.qos > 0) {
        this.#send((packet.qos === 1 ? encodePuback : encodePubrec)({ packetId }));
      }
      return;
    }
    const code = "reasonCodes" in packet ? packet.reasonCodes[0] : packet.reasonCode;
    if (packet.type === "pubrel") this.#send(encodePubcomp({ packetId }));
    else if (packet.type === "pubrec" && code < 0x80) this.#send(encodePubrel({ packetId }));
    else this.#answers.get(packetId)?.(code);
  }
}

/** Publishes `count` messages at QoS 1, some hundreds at a time, in their order. */
export async function filled(
  port: number,
  count: number,
  message: (i: number) => [topic: string, payload: string],
): Promise<void> {
  using client = await WireClient.connected(port, { clientId: "filler" });
  for (let sent = 0; sent < count;) {
    const packets = Array.from({ length: Math.min(500, count - sent) }, (_, i) => {
      const [topic, payload] = message(sent++);
      return encodePublish({ topic, payload, qos: 1, packetId: i + 1 });
    });
    await client.send(join(...packets));
    for (let id = 1; id <= packets.length; id++) await client.expectPuback(id);
  }
}
