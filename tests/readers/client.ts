/** An MQTT client that keeps its session over connections, and writes a journal. It judges nothing. */
import { Peer, type Received } from "../model/peer.ts";
import type { TestBroker } from "../model/test_broker.ts";
import { encodeSubscribe, encodeUnsubscribe, type ServerPacket } from "../support/mqtt_bytes.ts";
import type { Filter, ReaderOptions } from "./histories.ts";
import { type Exchange, Journal, type Message, type Moment, NEVER } from "./journal.ts";

const BATCH = 4;
const EXPIRY_SECONDS = 86_400;

/** The topics below `root`, which are either a channel's or ordinary ones. */
export interface Side {
  readonly root: string;
  readonly messages: Message[];
}

type Which = "all" | "oldest" | "newest";

function pick<T>(list: readonly T[], which: Which): T[] {
  return which === "all" ? [...list] : which === "oldest" ? list.slice(0, 1) : list.slice(-1);
}

let ticks = 0;

export class Client {
  journal = new Journal();
  acknowledges: ReaderOptions["acknowledges"];
  /** Whatever the broker sends is lost on the way. */
  deaf = false;
  /** Refusals, and whatever else no history gives a reason for. */
  readonly surprises: string[] = [];
  #peer: Peer | undefined;
  #packetId = 0;
  #held: (() => void)[] = [];
  /** The identifiers of QoS 2 messages whose PUBREL has not come. */
  readonly #unreleased = new Set<number>();
  readonly #publishes = new Map<number, Exchange>();
  /** These are sent again on the next connection, so twins end with the same subscriptions. */
  readonly #requests = new Map<number, { exchange: Exchange; bytes: Uint8Array; adds: boolean }>();

  constructor(
    private readonly broker: TestBroker,
    readonly side: Side,
    readonly name: string,
    readonly options: ReaderOptions,
    private readonly trace: string[] = [],
  ) {
    this.acknowledges = options.acknowledges;
  }

  get online(): boolean {
    return this.#peer?.closed === false;
  }

  get answered(): boolean {
    return !this.online || this.#peer!.usable && this.#requests.size + this.#publishes.size === 0;
  }

  get idle(): boolean {
    return this.online && this.#held.length === 0;
  }

  /** False if sending the open requests twice could do something else than sending them once. */
  get canResend(): boolean {
    return this.#requests.size < 2 || this.#requests.values().every(({ adds }) => adds);
  }

  now(): Moment {
    return { tick: ++ticks, ms: this.broker.now, connection: this.journal.connections.length - 1 };
  }

  async connect(): Promise<void> {
    const { level, clean, receiveMaximum } = this.options;
    if (clean) {
      this.journal = new Journal();
      this.#requests.clear();
      this.#unreleased.clear();
    }
    this.#publishes.clear();
    this.#held = [];
    this.deaf = false;
    const connection = { opened: this.now(), ended: NEVER, killed: false };
    this.journal.connections.push(connection);
    this.#peer = new Peer(`${this.side.root}-${this.name}`, level, 0, {
      packet: (peer, packet) => this.deaf || peer.leaving || this.#receive(peer, packet),
      closed: (peer) => {
        connection.ended = this.now();
        if (this.deaf || peer.leaving || connection.killed) return;
        this.surprises.push("the broker closed the connection");
      },
    });
    await this.#peer.open(this.broker);
    this.#peer.connect({ clean, expiry: clean ? 0 : EXPIRY_SECONDS, window: receiveMaximum });
  }

  disconnect(): void {
    this.#peer?.disconnect(undefined);
  }

  cut(): void {
    this.deaf = true;
    this.#peer?.cut();
  }

  expectKill(): void {
    const last = this.journal.connections.at(-1);
    if (last !== undefined) last.killed = true;
  }

  publish(topic: string, qos: number, retain: boolean, expiry?: number): void {
    const { root, messages } = this.side;
    const [number, packetId, publish] = [messages.length, ++this.#packetId, this.#exchange()];
    const messageExpiry = this.options.level === 5 ? expiry : undefined;
    const lifeMs = 1_000 * (messageExpiry ?? Infinity);
    messages.push({ number, topic, qos, by: this.name, lifeMs, publish });
    this.#publishes.set(packetId, publish);
    this.#peer!.publish({
      topic: `${root}/${topic}`,
      payload: `${number}`,
      qos,
      retain,
      packetId,
      messageExpiry,
    });
  }

  subscribe(asked: readonly Filter[], identifier: boolean): void {
    const [{ level }, packetId] = [this.options, ++this.#packetId];
    const filters = level === 5 ? asked : asked.map(({ filter, qos }) => ({ filter, qos }));
    const bytes = encodeSubscribe({
      level,
      packetId,
      subscriptions: filters.map((each) => ({ ...each, filter: this.#rooted(each) })),
      properties: identifier ? { subscriptionIdentifiers: [packetId] } : {},
    });
    this.journal.subscribe(filters, this.#request(packetId, bytes, true));
  }

  unsubscribe(which: Which): void {
    const leaving = pick(this.journal.subscribed, which);
    if (leaving.length === 0) return;
    const [{ level }, packetId] = [this.options, ++this.#packetId];
    const filters = leaving.map((each) => this.#rooted(each));
    const bytes = encodeUnsubscribe({ level, packetId, filters });
    this.journal.unsubscribe(leaving, this.#request(packetId, bytes, false));
  }

  acknowledge(which: Which): void {
    const due = pick(this.#held, which);
    this.#held = this.#held.filter((each) => !due.includes(each));
    for (const send of due) send();
  }

  #rooted({ filter }: { filter: string }): string {
    return `${this.side.root}/${filter}`;
  }

  #exchange(): Exchange {
    return { sent: this.now(), answered: NEVER };
  }

  #request(packetId: number, bytes: Uint8Array, adds: boolean): Exchange {
    const exchange = this.#exchange();
    this.#requests.set(packetId, { exchange, bytes, adds });
    this.#peer!.send(bytes);
    return exchange;
  }

  #receive(peer: Peer, packet: ServerPacket): void {
    if (packet.type === "publish") return this.#take(peer, packet);
    const codes = "reasonCodes" in packet ? packet.reasonCodes : [packet.reasonCode];
    if (packet.type === "disconnect" && this.journal.connections.at(-1)!.killed) return;
    if (packet.type !== "pubrel" && codes.some((code) => code >= 0x80)) {
      this.surprises.push(JSON.stringify(packet));
    }
    switch (packet.type) {
      case "connack":
        this.trace.push(`  ${this.name}: connack`);
        peer.connected = true;
        if (packet.sessionPresent !== this.journal.connections.length > 1) {
          this.surprises.push(`Session Present is ${packet.sessionPresent}`);
        }
        for (const { bytes } of this.#requests.values()) peer.send(bytes);
        return;
      case "suback":
      case "unsuback":
        this.trace.push(`  ${this.name}: ${packet.type}`);
        this.#requests.get(packet.packetId)!.exchange.answered = this.now();
        return void this.#requests.delete(packet.packetId);
      case "pubrec":
        return peer.pubrel(packet.packetId);
      case "puback":
      case "pubcomp":
        this.#publishes.get(packet.packetId)!.answered = this.now();
        return void this.#publishes.delete(packet.packetId);
      case "pubrel":
        this.trace.push(`  ${this.name}: pubrel of packet ${packet.packetId}`);
        this.#unreleased.delete(packet.packetId);
        return this.#hold(() => peer.pubcomp(packet.packetId));
    }
  }

  #take(peer: Peer, { topic, payload, qos, dup, retain, packetId, properties }: Received): void {
    const number = Number(new TextDecoder().decode(payload));
    const text = `message ${number} on ${topic}, QoS ${qos}, packet ${packetId}`;
    this.trace.push(`  ${this.name}: ${text}${dup ? ", DUP" : ""}`);
    if (topic !== `${this.side.root}/${this.side.messages[number]?.topic}`) {
      return void this.surprises.push(`nobody published ${text}`);
    }
    if (qos < 2 || !this.#unreleased.has(packetId)) {
      const { arrivals } = this.journal;
      const identifiers = (properties.subscriptionIdentifiers ?? []).toSorted();
      const arrival = { at: this.now(), qos, dup, retain, identifiers };
      arrivals.set(number, [...arrivals.get(number) ?? [], arrival]);
    }
    if (qos === 1) {
      return this.#hold(() => {
        this.journal.finished.add(number);
        peer.puback(packetId);
      });
    }
    this.journal.finished.add(number);
    if (qos === 0) return;
    this.#unreleased.add(packetId);
    this.#hold(() => peer.pubrec(packetId));
  }

  #hold(send: () => void): void {
    this.#held.push(send);
    const batch = Math.min(BATCH, this.options.receiveMaximum);
    const limit = { "at once": 1, "in batches": batch, late: Infinity }[this.acknowledges];
    if (this.#held.length >= limit) this.acknowledge("all");
  }
}
