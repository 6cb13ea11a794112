/** One connection of a client. It notes what it asks for, and checks each packet that it gets. */
import {
  encodeConnect,
  encodePublish,
  encodeSubscribe,
  type ServerPacket,
} from "../../support/mqtt_bytes.ts";
import { Peer, type Received } from "../peer.ts";
import {
  type Client,
  type Delivery,
  type Facts,
  mayHaveExpired,
  type Published,
  SessionFacts,
} from "./facts.ts";
import { checkAccepted, checkDelivery } from "./promises.ts";

export class Connection {
  readonly peer: Peer;
  readonly order: number;
  session: SessionFacts | undefined;
  /** The publishes that wait for PUBACK or PUBREC, by packet identifier and oldest first. */
  readonly unanswered = new Map<number, Published>();
  /** What to do with each SUBACK, UNSUBACK and PUBCOMP. */
  readonly requests = new Map<number, (code: number) => void>();
  /** The deliveries that take a place in the window. */
  readonly inFlight = new Map<number, Delivery>();
  /** The packet identifier of the last SUBSCRIBE or UNSUBSCRIBE of each topic. */
  readonly #lastChange = new Map<string, number>();
  #lastId = 0;
  /** When a burst of its publishes last found a window full. */
  filledWindowAt = -Infinity;

  constructor(readonly client: Client, private readonly facts: Facts) {
    this.order = facts.nextEvent();
    this.peer = new Peer(client.name, client.role.level, this.order, {
      packet: (_, packet) => this.#take(packet),
      closed: () => this.#closed(),
    });
  }

  connect(clean: boolean): void {
    const { client, client: { name, role: { level, expiry, receiveMaximum } } } = this;
    // MQTT 3.1.1 cannot ask for a clean start of a durable session.
    const cleanStart = level === 4 ? expiry === 0 : clean || client.session === undefined;
    if (cleanStart || expiry === 0) {
      client.session?.end();
      client.session = undefined;
    }
    client.connecting = this;
    this.#loseConnected();
    const properties = level === 5 ? { sessionExpiry: expiry, receiveMaximum } : undefined;
    this.peer.send(
      encodeConnect({ level, clientId: name, userName: name, cleanStart, properties }),
    );
  }

  publish(topic: string, qos: number, retain = false, expiry?: number): Published {
    const { facts, peer: { level } } = this;
    if (level === 4) expiry = undefined;
    const mark = `<m${facts.messages.size}>`;
    const message = { mark, from: this, topic, qos, retain, expiry, order: facts.nextEvent() };
    facts.messages.set(mark, message);
    facts.tell(`  ${this.client.name} publishes ${mark}`);
    for (const client of facts.clients) this.#address(message, client);
    const packetId = ++this.#lastId;
    if (qos > 0) this.unanswered.set(packetId, message);
    const properties = expiry === undefined ? undefined : { messageExpiry: expiry };
    this.peer.send(
      encodePublish({ level, topic, payload: mark, qos, retain, packetId, properties }),
    );
    return message;
  }

  #address(message: Published, client: Client): void {
    const { connection, session = connection?.session } = client;
    if (!session?.asked.has(message.topic) || client === this.client && client.role.noLocal) return;
    session.allowed.add(message);
    const qos = session.granted.get(message.topic);
    if (qos === undefined || client.deniedFrom !== undefined || message.expiry !== undefined) {
      return;
    }
    if (session.durable && qos > 0 && message.qos > 0) session.owed.set(message, "durably");
    else if (connection!.peer.usable && !client.connecting) session.owed.set(message, "connected");
  }

  subscribe(topic: string, qos: number, retained: boolean): void {
    const { session, client, peer: { level } } = this;
    const { noLocal } = client.role;
    const before = session!.granted.get(topic) ?? 0;
    if (qos === 0 || before === 0) this.#giveUp(topic);
    session!.asked.add(topic);
    for (const message of this.facts.messages.values()) {
      const isOwn = noLocal && message.from.client === client;
      const isOver = message.seen || message.accepted;
      if (message.topic === topic && !isOver && !isOwn) session!.allowed.add(message);
    }
    const packetId = this.#change(
      topic,
      (code) => code < 0x80 && session!.granted.set(topic, code),
    );
    const options = level === 5 && { noLocal, retainHandling: retained ? 0 : 2 };
    const subscriptions = [{ filter: topic, qos, ...options }];
    this.peer.send(encodeSubscribe({ level, packetId, subscriptions }));
  }

  unsubscribe(topic: string): void {
    this.#giveUp(topic);
    this.peer.unsubscribe(this.#change(topic, () => this.session!.asked.delete(topic)), topic);
  }

  #giveUp(topic: string): void {
    this.session!.granted.delete(topic);
    this.session!.release((message) => message.topic === topic);
  }

  #change(topic: string, answered: (code: number) => void): number {
    const packetId = ++this.#lastId;
    this.#lastChange.set(topic, packetId);
    this.requests.set(packetId, (code) => {
      if (this.#lastChange.get(topic) === packetId && this.client.session) answered(code);
    });
    return packetId;
  }

  get unacknowledged(): Delivery[] {
    return [...this.inFlight.values()].filter(({ acknowledged }) => !acknowledged);
  }

  acknowledge(delivery: Delivery): void {
    const { peer, facts } = this;
    if (!peer.usable) return;
    facts.tell(`  ${this.client.name} acknowledges ${delivery.message.mark}`);
    delivery.acknowledged = true;
    if (delivery.qos === 2) return peer.pubrec(delivery.packetId);
    this.inFlight.delete(delivery.packetId);
    peer.puback(delivery.packetId);
    void peer.read().then(() => {
      if (!peer.closed && this.client.connection === this) delivery.heardAt = facts.nextEvent();
    });
  }

  #take(packet: ServerPacket): void {
    if (packet.type === "connack") return this.#connected(packet.reasonCode, packet.sessionPresent);
    // A client no longer reads a connection that it has replaced.
    if (this.client.connection !== this) return;
    switch (packet.type) {
      case "publish":
        return this.#delivered(packet);
      case "puback":
      case "pubrec":
        return this.#answered(packet.packetId, packet.reasonCode);
      case "pubrel":
        return this.#released(packet.packetId);
      case "pubcomp":
      case "suback":
      case "unsuback":
        this.requests.get(packet.packetId)!(
          "reasonCode" in packet ? packet.reasonCode : packet.reasonCodes[0],
        );
        this.requests.delete(packet.packetId);
    }
  }

  #connected(code: number, present: boolean): void {
    const { client, facts } = this;
    facts.tell(`  ${client.name} is connected, ${present ? "with" : "without"} its session`);
    facts.check(code === 0, `${client.name} is refused with ${code}`);
    const mayBeGone = client.session === undefined || mayHaveExpired(client, facts.now());
    facts.check(present || mayBeGone, `${client.name} has lost its session`);
    if (!present) client.session?.end();
    if (!present || !client.session) client.session = new SessionFacts(client.role.expiry > 0);
    this.session = client.session;
    this.peer.connected = true;
    client.connection = this;
    client.connecting = client.leftAt = undefined;
  }

  #closed(): void {
    const { client } = this;
    if (client.connecting === this) client.connecting = undefined;
    if (client.connection !== this) return;
    client.leftAt = this.facts.now();
    this.#loseConnected();
    if (client.role.expiry === 0) this.session!.end();
  }

  #loseConnected(): void {
    this.client.session?.release((_, how) => how === "connected");
  }

  #answered(packetId: number, code: number): void {
    const { facts } = this;
    const [[oldestId, message] = []] = this.unanswered;
    if (oldestId !== packetId) return facts.check(false, `answer ${packetId} is out of order`);
    this.unanswered.delete(packetId);
    facts.tell(`  ${message.mark} is answered with ${code}`);
    facts.answers++;
    message.answeredAt = facts.now();
    const accept = (code: number) => {
      message.accepted = code < 0x80;
      if (message.accepted) checkAccepted(facts, message);
    };
    if (message.qos === 1 || code >= 0x80) return accept(code);
    message.order = facts.nextEvent();
    this.requests.set(packetId, accept);
    this.peer.pubrel(packetId);
  }

  #delivered({ payload, packetId, qos, dup, retain }: Received): void {
    const { facts, client, session } = this;
    const message = facts.messages.get(new TextDecoder().decode(payload))!;
    const flags = `${dup ? ", DUP" : ""}${retain ? ", RETAIN" : ""}`;
    facts.tell(`  ${client.name} gets ${message.mark} at QoS ${qos} as ${packetId}${flags}`);
    const delivery: Delivery = { message, on: this, packetId, qos, acknowledged: qos === 0 };
    checkDelivery(facts, delivery, dup, retain);
    if (qos === 0) delivery.heardAt = facts.nextEvent();
    else this.inFlight.set(packetId, delivery);
    if (!retain) {
      delivery.mayBeForgotten = client.session !== session || client.deniedFrom !== undefined;
      session!.deliveries.set(message, delivery);
      message.seen = true;
      if (session!.durable && qos > 0 && message.sentOrder === undefined) {
        message.sentOrder = facts.nextEvent();
        message.sentUnwritten = !message.written;
        message.sentFirst = message.sentUnwritten && message.tookDirectWay;
      }
    }
    if (qos > 0 && !client.holds) this.acknowledge(delivery);
  }

  #released(packetId: number): void {
    for (const delivery of this.session!.deliveries.values()) {
      if (delivery.qos !== 2 || delivery.packetId !== packetId) continue;
      delivery.acknowledged = true;
      delivery.heardAt ??= this.facts.nextEvent();
    }
    this.inFlight.delete(packetId);
    this.peer.pubcomp(packetId);
  }
}
