/**
 * A load without bursts. Each publisher sends its next message when the last one has reached all its
 * subscribers, so every read and write has one packet, and no broker can gain by dropping.
 */
import { BenchClient } from "./client.ts";
import { publishPacket, subscribePacket } from "./packets.ts";

export interface Shape {
  readonly publishers: number;
  /** The subscribers of each publisher. */
  readonly subscribers: number;
  readonly qos: 0 | 1;
}

const [PUBLISH, PUBACK, SUBACK] = [3, 4, 9];
const PAYLOAD = new Uint8Array(64).fill(0x78);
/** A run that takes so long has lost a message. */
const STALLED_MS = 120_000;

/** A topic with its publisher and its subscribers. */
class Topic {
  readonly clients: BenchClient[] = [];
  readonly #packet: Uint8Array;
  #left = 0;
  #awaited = 0;
  #step = Promise.withResolvers<void>();

  constructor(private readonly name: string, private readonly shape: Shape) {
    this.#packet = publishPacket(4, name, 1, PAYLOAD, shape.qos);
  }

  async connect(port: number): Promise<void> {
    for (let i = 0; i <= this.shape.subscribers; i++) {
      const client = await BenchClient.open(port, { level: 4, clientId: `${this.name}-${i}` });
      this.clients.push(client);
      this.#step = Promise.withResolvers();
      this.#listen(client);
      if (i === 0) continue;
      await client.write(subscribePacket(4, this.name, this.shape.qos));
      await this.#step.promise;
    }
  }

  #listen(client: BenchClient): void {
    const puback = Uint8Array.of(PUBACK << 4, 2, 0, 0);
    client.run((first, bytes, at) => {
      if (first >> 4 === SUBACK) return this.#step.resolve();
      if (first >> 4 === PUBLISH && (first & 6) !== 0) {
        const id = at + 2 + bytes[at + 1];
        puback[2] = bytes[id];
        puback[3] = bytes[id + 1];
        client.write(puback).catch(this.#fail);
      }
      if (--this.#awaited === 0) this.#next();
    }).catch(this.#fail);
  }

  readonly #fail = (error: unknown) => this.#step.reject(error);

  async publish(messages: number): Promise<void> {
    this.#left = messages;
    this.#step = Promise.withResolvers();
    const stalled = setTimeout(this.#fail, STALLED_MS, new Error("a message was dropped"));
    this.#next();
    await this.#step.promise.finally(() => clearTimeout(stalled));
  }

  #next(): void {
    if (this.#left-- === 0) return this.#step.resolve();
    // At QoS 1 the publisher's PUBACK is awaited too, which frees the packet identifier.
    this.#awaited = this.shape.subscribers + this.shape.qos;
    this.clients[0].write(this.#packet).catch(this.#fail);
  }
}

export class Lockstep implements Disposable {
  static #topicsMade = 0;
  readonly #topics: Topic[] = [];

  private constructor(private readonly shape: Shape) {}

  static async connect(port: number, shape: Shape): Promise<Lockstep> {
    const load = new Lockstep(shape);
    for (let i = 0; i < shape.publishers; i++) {
      const topic = new Topic(`bench/${Lockstep.#topicsMade++}`, shape);
      load.#topics.push(topic);
      await topic.connect(port);
    }
    return load;
  }

  /** Causes at least `deliveries` deliveries, and returns their number. */
  async run(deliveries: number): Promise<number> {
    const atOnce = this.shape.publishers * this.shape.subscribers;
    const messages = Math.ceil(deliveries / atOnce);
    await Promise.all(this.#topics.map((topic) => topic.publish(messages)));
    return messages * atOnce;
  }

  [Symbol.dispose](): void {
    for (const { clients } of this.#topics) for (const client of clients) client.close();
  }
}
