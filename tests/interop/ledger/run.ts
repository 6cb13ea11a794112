/** One run of a plan: its broker, configuration and clients, and the steps that faults are made of. */
import assert from "node:assert/strict";
import { stringify } from "yaml";
import { setClock } from "../../bridge/wrong_clock.ts";
import { BrokerProcess } from "../../support/broker_process.ts";
import { basic } from "../../support/http.ts";
import { freePort } from "../../support/ports.ts";
import type { Random } from "../../support/random.ts";
import { patient, sleep } from "../../support/wait.ts";
import {
  type Client,
  type Consumer,
  PASSWORD,
  type Publisher,
  TRUSTED_USER,
} from "./clients/client.ts";
import { type Area, Ledger, type Message, type Qos, type Stream } from "./ledger.ts";
import { type Plan, randomFor } from "./plan.ts";
import type { Store } from "./store.ts";

/** How long a wait goes on while no message is answered and none arrives. Only a failure takes it. */
export const STANDSTILL_MS = patient(60_000);
const POLL_MS = 20;
/** A wait that queries the store pauses longer, because each query opens a connection. */
export const QUERY_POLL_MS = 250;

/** For so many other publishes, one is added on a stream of the HTTP features. */
const PUBLISHES_FOR_ONE_OF_HTTP = 8;

/** Runs set these so that no default limit or wait explains a loss, or to be quick. */
const TUNING = /^(limits|qos2|default_retention_\w+|keep|retry(_\w+)?|visibility_timeout)$/;

type Hook = () => void | Promise<void>;

export class Run implements AsyncDisposable {
  readonly ledger = new Ledger();
  /** For the choices of steps. No draw from it may depend on what the broker does, or when. */
  readonly random: Random;
  /** For the choices about HTTP clients, so that a seed has the same other steps without them. */
  readonly httpRandom: Random;
  readonly place = {
    directory: Deno.makeTempDirSync({ prefix: "saguin-ledger-" }),
    port: freePort(),
    database: "",
  };
  readonly operationsPort = freePort();
  readonly httpPort = freePort();
  readonly cleanup = new AsyncDisposableStack();

  readonly areas: Area[];
  /** The last levels of the topics that publishers write to. */
  readonly labels = ["open"];
  readonly streams = new Map<Stream, Publisher>();
  readonly clients: Client[] = [];
  /** The clients that the run sends away and stalls. */
  readonly consumers: Consumer[] = [];

  /** What features add to the steps of a run. */
  readonly hooks = {
    /** Runs when every feature and fault has set its keys, before the first start. */
    configured: [] as Hook[],
    /** Runs when every publish has its answer, before the markers are published. */
    answered: [] as Hook[],
    /** Runs again and again while the run waits for arrivals, to read destinations that are passive. */
    poll: [] as Hook[],
    /** Runs when everything has arrived. */
    settled: [] as Hook[],
    /** Runs before each fault. */
    beforeFault: [] as Hook[],
    /** Runs before the last settling. */
    finish: [] as Hook[],
    /** Changes files before a SIGHUP, and returns what to do once the broker has read them. */
    reload: [] as (() => () => void)[],
    /** Breaks a link that is no client's. */
    cut: [] as Hook[],
    /** Begins or ends a long outage of such a link. */
    outage: [] as ((begins: boolean) => void)[],
  };
  /** How far the broker's clock is ahead. */
  clockShiftMs = 0;

  readonly #keys = new Map<string, unknown>();
  #broker: BrokerProcess | undefined;
  #stopping = false;

  constructor(readonly plan: Plan, readonly store: Store) {
    this.random = randomFor(plan.seed, "steps");
    this.httpRandom = randomFor(plan.seed, "http steps");
    this.areas = plan.features.flatMap(({ area }) => area ?? []);
    this.set("broker.id", "ledger");
    this.set("broker.mqtt.listen.tcp.address", `127.0.0.1:${this.place.port}`);
    this.set("broker.operations.listen.tcp.address", `127.0.0.1:${this.operationsPort}`);
    this.set("broker.storage.default", "store");
    this.set("broker.storage.default_retention_period", "none");
    this.set("broker.storage.default_retention_bytes", "none");
    // No default bound and no timeout may explain a loss, however slow the machine is.
    this.set("broker.limits.max_message_size", "64KiB");
    this.set("broker.limits.session_queue_bytes", "64MiB");
    this.set("broker.qos2.expires_after", "1d");
  }

  /** The page asks for this login if MQTT does. */
  askOperations(path: string): Promise<Response> {
    const headers = basic(TRUSTED_USER, PASSWORD);
    return fetch(`http://127.0.0.1:${this.operationsPort}${path}`, { headers });
  }

  // ------------------------------------------------------------------------------ the configuration

  /** Sets a key such as `broker.limits.max_message_size` for the next start. Undefined removes it. */
  set(key: string, value: unknown): void {
    this.#keys.set(key, value);
  }

  /** The value of a key, or the mapping of the keys below it. */
  get(key: string): unknown {
    let value: unknown = this.#document();
    for (const name of key.split(".")) value = (value as Record<string, unknown>)?.[name];
    return value;
  }

  get configuration(): string {
    const { hasOnlyDefaults } = this.plan;
    return stringify(
      this.#document(),
      (key, value) => hasOnlyDefaults && TUNING.test(key) ? undefined : value,
    );
  }

  #document(): Record<string, unknown> {
    const root = { broker: { storage: { providers: { store: this.store.provider } } } };
    for (const [key, value] of this.#keys) {
      const path = key.split(".");
      let mapping: Record<string, unknown> = root;
      for (const name of path.slice(0, -1)) mapping = (mapping[name] ??= {}) as typeof mapping;
      if (value === undefined) delete mapping[path.at(-1)!];
      else mapping[path.at(-1)!] = value;
    }
    return root;
  }

  has(name: string): boolean {
    return [...this.plan.features, ...this.plan.faults].some((part) => part.name === name);
  }

  areasOf(...kinds: Area["kind"][]): Area[] {
    return this.areas.filter(({ kind }) => kinds.includes(kind));
  }

  // ------------------------------------------------------------------------------------- the broker

  get broker(): BrokerProcess {
    assert.ok(this.#broker !== undefined, "the broker has not been started");
    return this.#broker;
  }

  get log(): readonly string[] {
    return this.#broker?.lines ?? [];
  }

  async start(): Promise<void> {
    this.ledger.step(`start on ${this.store.kind}`);
    if (this.#broker === undefined) {
      this.#broker = await BrokerProcess.start(() => this.configuration, this.place);
    } else {
      this.#broker.configure(() => this.configuration);
      await this.#broker.startAgain();
    }
    this.#stopping = false;
  }

  async stop(): Promise<void> {
    this.ledger.step("SIGTERM");
    this.#stopping = true;
    assert.deepEqual(await this.broker.stop(), { code: 0, signal: null }, "the stop failed");
  }

  /** Call it while the broker is stopped. */
  moveClock(ms: number): void {
    this.ledger.step(`${ms / 3_600_000} hours pass`);
    this.clockShiftMs += ms;
    setClock(this, this.clockShiftMs / 60_000);
  }

  hasExpired({ expiresAt = Infinity }: Message): boolean {
    return expiresAt <= this.clockShiftMs;
  }

  async kill(): Promise<void> {
    this.ledger.step("SIGKILL");
    this.#stopping = true;
    await this.broker.kill();
  }

  /** Waits for a condition. It gives up when the broker has ended, or nothing moves any more. */
  async until(
    what: string,
    condition: () => boolean | Promise<boolean>,
    everyMs = POLL_MS,
  ): Promise<void> {
    if (await this.reaches(condition, everyMs)) return;
    const offline = this.clients.filter((client) => client.wanted && !client.online);
    const reasons = offline.map(({ name, lastEnd }) => `\n  ${name} is not connected: ${lastEnd}`);
    throw new Error(`waited in vain for ${what}${reasons.join("")}`);
  }

  /** As `until`, but it answers false when nothing moves any more. */
  async reaches(condition: () => boolean | Promise<boolean>, everyMs = POLL_MS): Promise<boolean> {
    let [progress, since] = [this.ledger.progress, performance.now()];
    while (!await condition()) {
      assert.ok(this.#stopping || this.broker.running, "the broker ended by itself");
      if (progress !== this.ledger.progress) {
        [progress, since] = [this.ledger.progress, performance.now()];
      }
      // A run that has failed already only collects more evidence.
      const patience = STANDSTILL_MS / (this.ledger.violations.length > 0 ? 12 : 1);
      if (performance.now() - since > patience) return false;
      await sleep(everyMs);
    }
    return true;
  }

  // ------------------------------------------------------------------------------------ the clients

  /** Connects a client, which from then on reconnects by itself. */
  async connect<T extends Client>(client: T): Promise<T> {
    this.clients.push(client);
    client.join();
    await this.until(`${client.name} to connect`, () => client.online);
    return client;
  }

  async addConsumer<T extends Consumer>(consumer: T): Promise<T> {
    this.consumers.push(consumer);
    return await this.connect(consumer);
  }

  /** Gives a publisher a stream for each area, QoS and label. */
  addStreams(
    publisher: Publisher,
    areas: readonly Area[],
    levels: readonly Qos[],
    traits: Partial<Stream> = {},
  ): void {
    for (const area of areas) {
      for (const qos of levels) {
        for (const label of this.labels) {
          const topic = `${area.name}/${publisher.name}/q${qos}/${label}`;
          this.streams.set({ topic, area, qos, label, ...traits }, publisher);
        }
      }
    }
  }

  /** Publishes on streams that are drawn, and waits for nothing. */
  publish(count: number, padding = 0): Message[] {
    const { streams = [], added = [] } = Object.groupBy(
      this.streams.keys(),
      (stream) => this.streams.get(stream)!.random === this.random ? "streams" : "added",
    );
    const drawn = Array.from({ length: count }, (_, n) => [
      this.random.pick(streams),
      ...added.length > 0 && n % PUBLISHES_FOR_ONE_OF_HTTP === 0
        ? [this.httpRandom.pick(added)]
        : [],
    ]).flat();
    const first = this.ledger.nextId;
    this.ledger.step(`publish #${first} to #${first + drawn.length - 1}`);
    return drawn.map((stream) => this.#send(stream, padding));
  }

  /** Publishes so many messages on each QoS 2 stream in turn, and waits for nothing. */
  publishAtQos2(count: number): Message[] {
    const streams = [...this.streams.keys()].filter(({ qos }) => qos === 2);
    this.ledger.step(`publish ${count} on each QoS 2 stream, from #${this.ledger.nextId}`);
    return Array.from({ length: count }, () => streams.map((stream) => this.#send(stream))).flat();
  }

  /**
   * Publishes and waits for the answers. A full store answers some clients by ending or blocking
   * their connection, and the wait ends with that too.
   */
  async traffic(count: number, padding = 0): Promise<void> {
    const publishers = [...new Set(this.streams.values())];
    const before = publishers.map(({ setbacks }) => setbacks);
    this.publish(count, padding);
    await this.until(
      "the answers to all publishes",
      () =>
        publishers.every((publisher, at) =>
          publisher.unfinished === 0 ||
          (this.ledger.refusing && (publisher.blocked || publisher.setbacks > before[at] + 1))
        ),
    );
  }

  /** Starts a burst and returns in its middle, so that what follows meets publishes under way. */
  async burst(): Promise<void> {
    const messages = this.publish(this.random.between(60, 150));
    const share = this.random.fraction() * 0.7;
    const asking = messages.filter(({ stream }) => stream.qos > 0);
    const answered = () => asking.filter(({ state }) => state !== "sent").length;
    await this.until("a part of the burst", () => answered() >= share * asking.length);
    this.publish(this.random.between(10, 40));
    await sleep(this.random.below(4));
  }

  /** Waits until everything that is owed has arrived, and has the ledger judge what has not. */
  async settle(): Promise<void> {
    this.ledger.step("every client returns and acknowledges; markers follow all streams");
    for (const consumer of this.consumers) consumer.behave("prompt");
    await this.until(
      "every client to connect",
      () => this.clients.every((c) => c.online || !c.wanted),
    );
    await this.#finishPublishes();
    this.ledger.refusing = false;
    for (const hook of this.hooks.answered) await hook();

    // A marker is the newest message of its stream: what is lost or repeated shows before it.
    let unmarked = [...this.streams.keys()].filter(({ qos, forbidden }) => qos > 0 && !forbidden);
    const end = performance.now() + STANDSTILL_MS;
    while (unmarked.length > 0) {
      const markers = unmarked.map((stream) => this.#send(stream));
      await this.#finishPublishes();
      const refused = markers.filter(({ state }) => state === "refused");
      unmarked = refused.map(({ stream }) => stream);
      if (refused.length === 0) break;
      if (performance.now() > end) return this.ledger.fail("publishes stay refused", refused[0]);
      await sleep(10 * POLL_MS);
    }
    await this.reaches(async () => {
      for (const hook of this.hooks.poll) await hook();
      return !this.ledger.awaitsArrivals;
    }, QUERY_POLL_MS);
    this.ledger.balance();
    if (this.ledger.violations.length > 0) return;
    for (const hook of this.hooks.settled) await hook();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.clients.map((client) => client.leave()));
    await this.cleanup.disposeAsync();
    await this.#broker?.[Symbol.asyncDispose]();
  }

  #send(stream: Stream, padding = 0): Message {
    const message = this.ledger.create(stream, padding);
    this.streams.get(stream)!.publish(message);
    return message;
  }

  #finishPublishes(): Promise<void> {
    const publishers = [...new Set(this.streams.values())];
    return this.until("all publishes to finish", () => publishers.every((p) => p.unfinished === 0));
  }
}
