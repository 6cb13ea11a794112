/**
 * A subscriber that keeps its QoS 2 state over reconnects, as MQTT 4.3.3 asks: until the PUBREL of a
 * packet identifier comes, a PUBLISH with that identifier is a repeat and the application never sees it.
 */
import {
  encodePuback,
  encodePubcomp,
  encodePubrec,
  encodeSubscribe,
  type ServerPacket,
} from "../../../support/mqtt_bytes.ts";
import type { Received } from "../../../support/wire.ts";
import type { Area, Destination, Message, Qos } from "../ledger.ts";
import { randomFor } from "../plan.ts";
import type { Run } from "../run.ts";
import { type Behaviour, type Consumer, TurnedAway } from "./client.ts";
import { MqttClient, type MqttOptions } from "./mqtt_client.ts";

export const SESSION_DROPS = "saguin_session_deliveries_dropped_total";

export interface ReaderOptions extends MqttOptions {
  readonly filters: readonly string[];
  readonly qos: Qos;
  readonly destination: Destination;
  /** The number of jobs that a worker asks for. */
  readonly prefetch?: number;
  /** Turns the topic of a delivery into the topic that was published. */
  readonly originalTopic?: (topic: string) => string;
}

export class MqttReader extends MqttClient implements Consumer {
  protected behaviour: Behaviour = "prompt";
  /** The lowest QoS that a filter was granted, once the session has its subscriptions. */
  #granted: number | undefined;
  /** The payload of each packet identifier that waits for its PUBREL. */
  readonly #unreleased = new Map<number, string>();
  #withheld: (() => void)[] = [];
  /** How many PUBRELs came for an identifier that it did not hold. */
  unknownPubrels = 0;

  constructor(run: Run, readonly reading: ReaderOptions) {
    super(run, reading);
    run.hooks.settled.push(() => this.#checkReleased());
  }

  /** An identifier without its PUBREL costs a message whenever the broker next uses it. */
  async #checkReleased(): Promise<void> {
    const { ledger } = this.run;
    const owed = () =>
      [...this.#unreleased.values()].map((payload) => ledger.find(payload))
        .filter((message) => message === undefined || this.isOwedPubrel(message));
    if (!this.wanted || await this.run.reaches(() => owed().length === 0)) return;
    for (const message of owed()) ledger.fail(`${this.name} never got a PUBREL`, message);
  }

  protected isOwedPubrel(message: Message): boolean {
    return !this.run.ledger.isBeforeRollback(message);
  }

  /** The packet identifiers that wait for their PUBREL. */
  get held(): number[] {
    return [...this.#unreleased.keys()];
  }

  behave(behaviour: Behaviour): void {
    this.behaviour = behaviour;
    if (behaviour === "away") return void this.leave();
    this.join();
    if (behaviour !== "silent" && this.online) {
      for (const answer of this.#withheld.splice(0)) answer();
    }
  }

  protected override connected(sessionPresent: boolean): void {
    this.#withheld = [];
    this.reading.destination.reconnected();
    if (!sessionPresent) {
      this.#unreleased.clear();
      this.#granted = undefined;
    }
    this.online = this.#granted !== undefined;
    if (this.online) return;
    const { filters, qos, prefetch } = this.reading;
    const subscriptions = filters.map((filter) => ({ filter, qos }));
    const userProperties = prefetch ? [["saguin-prefetch", String(prefetch)] as const] : undefined;
    this.write(
      encodeSubscribe({ level: this.level, subscriptions, properties: { userProperties } }),
    );
  }

  protected override handle(packet: ServerPacket): void {
    if (packet.type === "suback") this.#subscribed(packet.reasonCodes);
    else if (packet.type === "publish") this.#published(packet);
    else if (packet.type === "pubrel") {
      const { packetId } = packet;
      if (!this.#unreleased.delete(packetId)) this.unknownPubrels++;
      this.answer(() => this.write(encodePubcomp({ packetId })), this.behaviour !== "prompt");
    }
  }

  /** Hands a message to the application. */
  protected deliver(packet: Received<"publish">, payload: string): void {
    const { destination, originalTopic = (topic) => topic } = this.reading;
    const { topic, qos, packetId, dup } = packet;
    const how = `(${this.name}, QoS ${qos}, packet ${packetId}${dup ? ", DUP" : ""})`;
    const hasOffset = packet.properties.userProperties?.some(([name]) => name === "saguin-offset");
    const message = destination.receive(originalTopic(topic), payload, how, hasOffset);
    if (message === undefined || this.#granted === undefined) return;
    if (qos < Math.min(this.#granted, message.stream.qos)) {
      this.run.ledger.fail(`${this.name} was served below the QoS that it was granted`, message);
    }
  }

  protected answer(send: () => void, withhold = this.behaviour === "silent"): void {
    if (withhold) this.#withheld.push(send);
    else send();
  }

  #subscribed(codes: readonly number[]): void {
    if (codes.some((code) => code >= 0x80)) throw new TurnedAway(`SUBACK ${codes}`);
    this.#granted = Math.min(...codes);
    if (this.#granted < 2) this.reading.destination.terms.once = false;
    this.online = true;
  }

  #published(packet: Received<"publish">): void {
    const { qos, packetId } = packet;
    const { ledger } = this.run;
    const payload = new TextDecoder().decode(packet.payload);
    if (qos === 2 && this.#unreleased.has(packetId)) {
      const message = ledger.find(payload);
      if (message) ledger.note(message, `${this.name} took packet ${packetId} for a repeat`);
      const held = ledger.find(this.#unreleased.get(packetId)!);
      if (message && held && held !== message) {
        const events = held.history.filter((event) => event.includes(this.name)).join("; ");
        ledger.note(message, `#${held.id} on ${held.stream.topic} had no PUBREL (${events})`);
      }
    } else this.deliver(packet, payload);
    if (qos === 2) this.#unreleased.set(packetId, payload);
    if (qos === 0) return;
    this.answer(() => this.write((qos === 1 ? encodePuback : encodePubrec)({ packetId })));
  }
}

export function within(areas: readonly Area[]): (message: Message) => boolean {
  return ({ stream }) => areas.includes(stream.area);
}

export function filtersOf(areas: readonly Area[]): string[] {
  return areas.map(({ name }) => `${name}/#`);
}

/** The protocol version and the window of a reader, which the seed chooses. */
export function drawnOptions(run: Run, name: string): MqttOptions {
  const random = randomFor(run.plan.seed, `reader ${name}`);
  return { name, level: random.pick([5, 5, 4]), receiveMaximum: random.pick([3, 20, 1000]) };
}

/** Adds a durable session that is owed everything in `areas`. */
export function addReader(
  run: Run,
  name: string,
  areas: readonly Area[],
  qos: 1 | 2,
): Promise<MqttReader> {
  const destination = run.ledger.destination({
    name,
    takes: within(areas),
    // A reader of a `latest` channel may miss values, as long as it gets the newest.
    owes: ({ stream }) => stream.area.kind !== "latest",
    ordered: true,
    once: qos === 2,
    dropMetric: SESSION_DROPS,
  });
  const options = { ...drawnOptions(run, name), filters: filtersOf(areas), qos, destination };
  return run.addConsumer(new MqttReader(run, options));
}
