/** One scenario on one broker: the steps that it can take, and what has reached its applications. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { encodePublish, type PublishOptions } from "../../support/mqtt_bytes.ts";
import { patient } from "../../support/wait.ts";
import { WireClient } from "../../support/wire.ts";
import type { Barrier } from "./barrier.ts";
import type { Broker, Transport } from "./brokers.ts";
import type { Client } from "./clients.ts";
import type { Driver } from "./driver.ts";

/** Some clients double their pause after each failed reconnection. */
const WAIT_MS = patient(120_000);
/** mosquitto accepts no more unfinished publishes from one client. */
const WINDOW = 20;

export interface Variant {
  readonly transport: Transport;
  /** The protocol level: 3 is MQTT 3.1, and 4 is MQTT 3.1.1. */
  readonly level: number;
  readonly qos: number;
}

/** Topics lie below the run's prefix. Payloads have one character for each byte. */
export interface Message {
  readonly topic: string;
  readonly payload: string;
  readonly responseTopic?: string;
  readonly correlationData?: string;
}

export interface Arrival extends Message {
  readonly role: string;
  /** The filter whose callback got the message, or "-" for the callback of all messages. */
  readonly input: string;
  readonly qos: string;
  readonly retain: string;
}

export interface Topics {
  /** Its first level decides whether a channel has the topics. */
  readonly prefix: string;
  /** Where the runs with this prefix meet for their one `publish`. */
  readonly shared?: Barrier;
}

interface Application {
  readonly id: string;
  readonly role: string;
  readonly filters: readonly string[];
  readonly driver: Driver;
  /** The payloads that came on its control topic, and at last "stopped". */
  readonly signals: string[];
}

interface StartOptions {
  /** Tells apart several applications in one role. */
  readonly instance?: number;
  readonly durable?: boolean;
  readonly will?: string;
  /** `start` does not wait for the filters then, and no packet follows their retained messages. */
  readonly filtersLast?: boolean;
  /** Of a relay. */
  readonly port?: number;
}

const pubrel = (packetId: number) => Uint8Array.of(0x62, 2, 0, packetId);
const toHex = (bytes = "") => Buffer.from(bytes, "latin1").toString("hex") || "-";
const fromHex = (hex: string) => hex === "-" ? "" : Buffer.from(hex, "hex").toString("latin1");

function matches(filter: string, topic: string): boolean {
  const pattern = filter.replace(/^\$share\/\w+\//, "").replaceAll("+", "[^/]*").replace("#", ".*");
  return new RegExp(`^${pattern}$`).test(topic);
}

let runs = 0;

export class Run {
  readonly arrivals: Arrival[] = [];
  readonly #name = `r${++runs}x`;
  readonly #prefix: string;
  readonly #running = new Set<Application>();
  /** The waits, which look again after each event. */
  readonly #checks = new Set<() => void>();
  #device: WireClient | undefined;

  constructor(
    readonly client: Client,
    readonly broker: Broker,
    readonly variant: Variant,
    private readonly topics: Topics,
    private readonly driver: () => Driver,
  ) {
    this.#prefix = topics.prefix;
    topics.shared?.join(this);
  }

  /** Starts an application, and returns when it has subscribed. */
  async start(role: string, filters: string[], options: StartOptions = {}): Promise<Application> {
    const { transport, level, qos } = this.variant;
    const { instance = "", durable, will, port = this.broker.ports[transport] } = options;
    const id = `${this.client.idPrefix ?? ""}${this.#name}${role}${instance}`;
    // Node-RED shows no SUBACK, so the sign is a retained message on the last filter.
    await this.#send([{ topic: `control/${id}`, payload: "ready", retain: true }], 0);
    const application = { id, role, filters, driver: this.driver(), signals: [] };
    this.#running.add(application);
    application.driver.listeners.set(id, (event, fields) => {
      this.#note(application, event, fields);
      for (const check of this.#checks) check();
    });
    const own = filters.map((filter) => this.#whole(filter));
    await application.driver.send([
      ...["start", id, transport, port, level, durable ? 1 : 0, qos, this.#whole(will)],
      ...options.filtersLast ? [`control/${id}`, ...own] : [...own, `control/${id}`],
    ]);
    await this.subscribed(application);
    return application;
  }

  /** Waits until the application has connected and subscribed once more. */
  subscribed(application: Application): Promise<void> {
    return this.#signal(application, "ready");
  }

  async stop(application: Application): Promise<void> {
    await application.driver.send(["stop", application.id]);
    await this.#signal(application, "stopped");
    await this.#release(application);
  }

  /** Stops without a wait, since some libraries never confirm the end of a broken connection. */
  async abandon(application: Application): Promise<void> {
    const { id, driver } = application;
    if (driver.running && !this.client.processPerApplication) await driver.send(["stop", id]);
    await this.#release(application);
  }

  /** Publishes through the application's library. */
  publishFrom({ id, driver }: Application, messages: readonly Message[]): Promise<void> {
    return driver.send(...messages.map(({ topic, payload, responseTopic, correlationData }) => [
      ...["publish", id, this.variant.qos, this.#whole(topic), toHex(payload)],
      ...[this.#whole(responseTopic), toHex(correlationData)],
    ]));
  }

  /** Publishes as some other device, and returns when the broker has taken all of it. */
  publish(messages: readonly Message[], { retain = false } = {}): Promise<void> {
    const send = () =>
      this.#send(messages.map(({ topic, payload }) => (
        { topic: this.#whole(topic), payload: Buffer.from(payload, "latin1"), retain }
      )));
    return this.topics.shared?.reach(this, send) ?? send();
  }

  /**
   * Waits until each message has reached every matching input of the application's role. It sends
   * nothing meanwhile, because another packet would wake a client that has stalled.
   */
  async expect(application: Application, messages: readonly Message[]): Promise<void> {
    const key = (input: string, { topic, payload }: Message) => `${input} ${topic} ${payload}`;
    const missing = new Set(messages.flatMap((message) => {
      const inputs = application.filters.filter((filter) => matches(filter, message.topic));
      assert.ok(inputs.length > 0, `no filter matches ${message.topic}`);
      return inputs.map((input) => key(this.client.callbackPerFilter ? input : "-", message));
    }));
    const { size } = missing;
    let read = 0;
    await this.#until(application, () => {
      for (; read < this.arrivals.length; read++) {
        const arrival = this.arrivals[read];
        if (arrival.role === application.role) missing.delete(key(arrival.input, arrival));
      }
      return missing.size === 0;
    }, () => {
      const first = JSON.stringify([...missing][0].slice(0, 80));
      return `got ${size - missing.size} of ${size} messages, and not ${first}`;
    });
  }

  /** Sends a last message to each application, so that surplus ones arrive first, and stops it. */
  async finish(): Promise<void> {
    const applications = [...this.#running];
    await this.#send(applications.map(({ id }) => ({ topic: `control/${id}`, payload: "end" })));
    await Promise.all(applications.map(async (application) => {
      await this.#signal(application, "end");
      await this.stop(application);
    }));
  }

  /** The other device connects again when it next publishes. */
  disconnectDevice(): void {
    this.#device?.close();
    this.#device = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.topics.shared?.leave(this);
    this.disconnectDevice();
    for (const application of this.#running) await this.abandon(application);
  }

  async #release(application: Application): Promise<void> {
    this.#running.delete(application);
    application.driver.listeners.delete(application.id);
    if (this.client.processPerApplication) await application.driver[Symbol.asyncDispose]();
  }

  #whole(topic: string | undefined): string {
    return topic?.replace(/^(\$share\/\w+\/)?/, `$1${this.#prefix}`) ?? "-";
  }

  #note({ id, role, signals }: Application, event: string, fields: string[]): void {
    if (event === "stopped") return void signals.push(event);
    const [input, topic, qos, retain, payload, responseTopic, correlationData] = fields;
    if (topic === `control/${id}`) return void signals.push(fromHex(payload));
    this.arrivals.push({
      role,
      input: input.replace(this.#prefix, ""),
      topic: topic.replace(this.#prefix, ""),
      qos,
      retain,
      responseTopic: responseTopic === "-" ? undefined : responseTopic.replace(this.#prefix, ""),
      correlationData: fromHex(correlationData) || undefined,
      payload: fromHex(payload),
    });
  }

  async #signal(application: Application, signal: string): Promise<void> {
    const { signals } = application;
    await this.#until(application, () => signals.includes(signal), () => `did not say "${signal}"`);
    signals.length = 0;
  }

  async #until({ id, driver }: Application, holds: () => boolean, fault: () => string) {
    const over = Promise.withResolvers<void>();
    const check = () => void (holds() && over.resolve());
    const timer = setTimeout(over.resolve, WAIT_MS);
    this.#checks.add(check);
    check();
    await Promise.race([over.promise, driver.ended]);
    this.#checks.delete(check);
    clearTimeout(timer);
    if (holds()) return;
    const log = this.broker.log().filter((line) => line.includes(this.#name)).slice(-6);
    const where = `on ${this.broker.name}, below ${this.#prefix}`;
    throw new Error([`${where}, ${id} ${fault()}`, ...log, ...driver.output].join("\n    "));
  }

  async #accepted(device: WireClient, count: number): Promise<void> {
    while (count-- > 0) {
      const { type, reasonCode } = await device.next(WAIT_MS);
      assert.ok(reasonCode < 0x80, `${this.broker.name} sent ${type} with the code ${reasonCode}`);
    }
  }

  async #send(messages: readonly PublishOptions[], qos = this.variant.qos): Promise<void> {
    const { ports, password } = this.broker;
    const login = { clientId: `${this.#name}other`, userName: "device", password, keepAlive: 0 };
    const device = this.#device ??= await WireClient.connected(ports.tcp, login);
    for (let from = 0; from < messages.length; from += WINDOW) {
      const packets = messages.slice(from, from + WINDOW)
        .map((message, index) => encodePublish({ ...message, qos, packetId: index + 1 }));
      await device.send(Buffer.concat(packets));
      if (qos === 0) continue;
      await this.#accepted(device, packets.length);
      if (qos === 1) continue;
      await device.send(Buffer.concat(packets.map((_, at) => pubrel(at + 1))));
      await this.#accepted(device, packets.length);
    }
    if (qos > 0) return;
    await device.pingreq();
    await device.expectPingresp();
  }
}
