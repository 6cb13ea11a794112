import type { Broker } from "../broker/broker.ts";
import type { Copying } from "../broker/publishing/copies.ts";
import { COMPARISON_TOPIC } from "../broker/values/comparison.ts";
import { BRIDGE_NOTES, type BridgeConfiguration } from "../config/bridges.ts";
import { PacketType } from "../mqtt/packet.ts";
import type { Provider } from "../storage/contract.ts";
import type { Headers, Message } from "../storage/record.ts";
import { intersects, isSystem } from "../topics/filter.ts";
import { TopicMapping } from "../topics/template.ts";
import { DISCONNECT } from "./client/client_packets.ts";
import {
  type ConnectionEvents,
  type ConnectionLoss,
  PeerConnection,
  type Terms,
} from "./client/connection.ts";
import type { Incoming, PeerAcknowledgement } from "./client/server_packets.ts";
import { Healer } from "./heal/healer.ts";
import { Inbox } from "./inbound/inbox.ts";
import { Screening } from "./inbound/screening.ts";
import { PeerSubscriptions } from "./inbound/subscriptions.ts";
import { Note, retainedText } from "./notes.ts";
import { Notification } from "./notification.ts";
import type { BridgeLane } from "./outbound/lane.ts";
import { BridgeOutbox } from "./outbound/outbox.ts";
import { RuleHistory } from "./outbound/history.ts";
import { OutboundRule } from "./outbound/rule.ts";
import { type AddedAt, openSources } from "./outbound/sources.ts";
import { BridgeContext } from "./context.ts";
import { Retry } from "./retry.ts";

const TICK_MS = 1_000;
/**
 * The time in ms after which a bridge's connection counts as stable. A connection also counts as
 * stable once it has carried a message. When a stable connection ends, the reconnect backoff is
 * reset.
 */
const STEADY_MS = 10_000;
/**
 * How long a bridge waits for the remote broker's acknowledgements when the bridge stops. Stored
 * messages that remain unacknowledged are sent again after the next start.
 */
const GOODBYE_MS = 1_000;
/**
 * The maximum number of different failure reasons that are logged while a bridge is disconnected.
 */
const MOST_REASONS = 8;

/**
 * One configured bridge: an MQTT client connection to another broker (the peer). The bridge
 * reconnects with a growing delay after each failure, and keeps its state across connections.
 */
export class Bridge implements ConnectionEvents {
  readonly deps: BridgeContext;
  readonly inbox: Inbox;
  readonly outbox: BridgeOutbox;
  readonly subscriptions: PeerSubscriptions;
  readonly rules: OutboundRule[] = [];
  readonly healer: Healer;
  readonly retry: Retry;
  /** The number of times that the bridge has successfully connected to the remote broker. */
  connections = 0;
  /**
   * The time at which the bridge last connected to or disconnected from its peer, in ms on the
   * monotonic clock.
   */
  changedAt: number;
  #connection: PeerConnection | undefined;
  readonly #status: BridgeLane;
  readonly #screening: Screening;
  readonly #notification: Notification;
  #announcing = false;
  /** A function that unregisters the bridge from the broker's memory accounting. */
  #uncount: (() => void) | undefined;
  /** True if the peer was a saguin broker at the last connection. */
  #peerIsSaguin = false;
  readonly #said = new Set<string>();
  #carriedBefore = 0;

  /**
   * Creates a bridge from its settings, without connecting yet.
   * @param home the storage provider (database or memory backend) that holds the broker's sessions
   */
  constructor(
    settings: BridgeConfiguration,
    private readonly broker: Broker,
    private readonly home: Provider,
  ) {
    const { context, publisher } = broker;
    this.deps = new BridgeContext(settings, context);
    this.subscriptions = new PeerSubscriptions(
      this.deps,
      home,
      (filter) => this.#feedsLog(filter),
    );
    this.healer = new Healer(this.deps, broker, home, this.rules, this.subscriptions, this);
    this.#screening = new Screening(this.deps, broker, home, this.healer, this.subscriptions);
    this.inbox = new Inbox(this.deps, broker, this.#screening);
    this.outbox = new BridgeOutbox(
      this.deps,
      publisher.relays,
      (message) => {
        this.inbox.sent(message);
        this.healer.conflicts.sent(message);
      },
    );
    this.retry = new Retry(settings, context.timers, () => this.#connect());
    this.changedAt = context.clock.monotonic();
    this.#notification = new Notification(this.deps, broker);
    this.#status = this.outbox.lane(settings.statusTopic ?? "", false);
  }

  /**
   * Loads the bridge's stored state and read positions.
   * @throws StorageFailure
   */
  async open(addedAt: AddedAt): Promise<void> {
    // Restored sessions may subscribe to the topic under `$SYS`, so it must exist before them.
    if (isSystem(this.deps.settings.notificationTopic ?? "")) this.#notification.show("0");
    await this.home.addStores([{ channel: BRIDGE_NOTES, kind: "latest" }]);
    await this.broker.values.deletions.start();
    await this.subscriptions.load();
    await this.inbox.load();
    await this.outbox.parking.budget.load(
      new Note(this.home, this.deps.settings.name, "parked", "budget"),
    );
    const history = await RuleHistory.load(this.deps, this.broker, this.home);
    for (const settings of this.deps.settings.rules) {
      if (settings.direction === "in") continue;
      const rule = new OutboundRule(settings, this.rules, this.deps, this.broker.publisher.relays);
      this.rules.push(rule);
      await openSources(rule, this.broker, history, this.outbox, addedAt);
    }
    await history.save();
    await this.healer.load();
  }

  /**
   * Returns true if the remote broker's messages that match `filter` can end up in a local message
   * log (an `append` channel) or job queue.
   */
  #feedsLog(filter: string): boolean {
    return this.deps.settings.rules.some((rule) =>
      rule.direction !== "out" && intersects(rule.filter, filter) &&
      this.broker.routes.touched(new TopicMapping(rule.filter, rule.topic).image)
        .some(({ kind }) => kind !== "latest")
    );
  }

  /**
   * The hooks that give newly published messages to the bridge for forwarding. They are needed for
   * ordinary MQTT topics, because the bridge cannot read those messages from storage.
   */
  get copying(): Copying[] {
    return this.rules.flatMap(({ copying }) => copying ?? []);
  }

  /**
   * Detaches a stopped bridge from the stored messages that it forwards, and saves its read
   * positions. A new bridge can then continue from these positions.
   */
  async close(): Promise<void> {
    this.deps.stopped = true;
    this.deps.whyDown ??= "the bridge is being reloaded";
    for (const rule of this.rules) rule.close();
    await this.deps.context.drain.flush("answering");
  }

  /** Continues the counters of the bridge that this bridge replaces after a reload. */
  continueCounts({ deps: old, connections }: Bridge): void {
    const { deps } = this;
    deps.sent += old.sent;
    deps.received += old.received;
    deps.loopsSkipped += old.loopsSkipped;
    deps.oversizedAlertUntil = old.oversizedAlertUntil;
    this.connections = connections;
    for (const kind of ["unsent", "unstored"] as const) {
      const counts: Record<string, number> = deps[kind];
      for (const [cause, count] of Object.entries(old[kind])) counts[cause] += count;
    }
  }

  /**
   * Deletes the retained message that reports whether the bridge is connected. Called when a reload
   * removes the bridge or changes the topic of that message.
   */
  withdrawNotification(): void {
    this.#notification.show("");
  }

  start(): void {
    const tick = () => {
      if (this.deps.stopped) return;
      this.#tick();
      this.deps.context.timers.after(TICK_MS, tick);
    };
    this.#notification.show("0");
    this.#uncount = this.outbox.countMemory();
    tick();
    this.#connect();
  }

  /**
   * Stops the bridge. Messages that reach storage after this call are forwarded at the broker's
   * next start.
   */
  async stop(): Promise<void> {
    const { deps } = this;
    const { clock, timers } = deps.context;
    const deadline = clock.monotonic() + GOODBYE_MS;
    const moment = () => new Promise<void>((resolve) => timers.after(5, resolve));
    deps.stopped = true;
    this.#uncount?.();
    this.retry.reset();
    while (deps.connected && this.outbox.inFlight > 0 && clock.monotonic() < deadline) {
      await moment();
    }
    // With a status topic, no DISCONNECT is sent, so that the peer publishes the "offline" Will.
    if (deps.connected && deps.settings.statusTopic === undefined) {
      this.#connection!.send(DISCONNECT);
    }
    await moment();
    this.#connection?.end({ reason: "the broker stops" });
    await this.healer.memory.save();
    await this.outbox.parking.budget.save();
  }

  /** The MQTT version of the current connection, or undefined while the link is down. */
  get protocol(): "5" | "3.1.1" | undefined {
    if (!this.deps.connected) return undefined;
    return this.#connection!.level === 5 ? "5" : "3.1.1";
  }

  #tick(): void {
    this.#notification.tick();
    this.healer.tick();
    void this.outbox.parking.budget.save();
    for (const { sources } of this.rules) for (const source of sources) source.tick();
  }

  #connect(
    level = this.deps.settings.level ?? 5,
    greeting = this.deps.settings.connectUserProperties,
    asBridge = level === 4 && this.deps.settings.tryPrivate,
  ): void {
    const { settings, context } = this.deps;
    context.log.debug("a bridge tries to connect", { bridge: settings.name, mqtt_level: level });
    this.#connection = new PeerConnection(settings, level, this, context, greeting, asBridge);
    void this.#connection.run();
  }

  isOwn(greeting: Headers): boolean {
    return this.broker.publisher.relays.isOwn(greeting);
  }

  opened(terms: Terms): void {
    const { deps, deps: { settings, context } } = this;
    const connection = this.#connection!;
    const downMs = this.#change(true);
    const fields = { bridge: settings.name, peer: settings.peer.text, protocol: this.protocol };
    if (deps.whyDown === undefined) context.log.info("bridge link up", fields);
    else deps.warn("bridge link up again", { ...fields, down_ms: downMs });
    if (settings.tryPrivate && connection.level === 4 && !connection.asBridge) {
      deps.warn("the peer of a bridge refuses try_private");
    }
    deps.whyDown = undefined;
    this.connections++;
    this.#peerIsSaguin = terms.relays;
    this.#said.clear();
    this.#carriedBefore = deps.sent + deps.received;
    this.inbox.opened(connection, terms.sessionPresent);
    this.subscriptions.opened(connection, terms);
    this.#screening.placed = terms.features.has("values");
    this.healer.opened(connection, terms);
    this.outbox.opened(connection, terms);
    this.#announce();
    this.#tick();
  }

  #announce(): void {
    const { statusTopic } = this.deps.settings;
    if (statusTopic === undefined || this.#announcing) return;
    this.#announcing = true;
    const message = retainedText(statusTopic, "online");
    this.#status.add({ message, perishable: false, done: () => this.#announcing = false });
  }

  published(packet: Incoming): void {
    if (packet.topic === COMPARISON_TOPIC && packet.qos === 0) this.healer.heard(packet.payload);
    else this.inbox.take(packet);
  }

  answered(answer: PeerAcknowledgement): void {
    if (answer.type === PacketType.Pubrel) this.inbox.release(answer.packetId);
    else if (answer.type >= PacketType.Suback) this.subscriptions.answered(answer);
    else this.outbox.answered(answer);
  }

  read(): Promise<void> | undefined {
    this.outbox.pump();
    return this.inbox.room();
  }

  drained(): void {
    this.outbox.pump();
  }

  unanswered(): Message | undefined {
    return this.outbox.oldest;
  }

  ended({ reason, kind }: ConnectionLoss): void {
    const { deps, deps: { settings, connected } } = this;
    if (connected) this.#lost({ reason, kind });
    if (deps.stopped) return;
    if (kind === "version" && settings.level === undefined && this.#connection!.level === 5) {
      return this.#connect(4);
    }
    if (kind === "version" && this.#connection!.asBridge) return this.#connect(4, false, false);
    // Every later attempt sends the User Properties again, because the refusal may have had another
    // cause, and two saguin brokers need the properties to detect duplicates.
    const { level, greeting } = this.#connection!;
    if (kind === "properties" && level === 5 && greeting && !this.#peerIsSaguin) {
      return this.#connect(5, false);
    }
    deps.whyDown = reason;
    this.retry.failed();
    if (this.#said.has(reason) || this.#said.size >= MOST_REASONS) return;
    this.#said.add(reason);
    const fields = { bridge: settings.name, peer: settings.peer.text, reason };
    if (connected) deps.warn("bridge link down", fields);
    else deps.warn("a bridge cannot connect and keeps trying", fields);
  }

  #lost(loss: ConnectionLoss): void {
    const carried = this.deps.sent + this.deps.received > this.#carriedBefore;
    const upMs = this.#change(false);
    this.inbox.lost();
    this.subscriptions.lost();
    this.healer.lost();
    // A message that was set aside has its own retry delay. Reconnect soon for the other rules.
    const setAside = this.outbox.lost(loss);
    if (upMs >= STEADY_MS || carried || setAside) this.retry.reset();
  }

  /**
   * Records that the bridge has connected or disconnected. Returns how long the previous state
   * lasted, in milliseconds.
   */
  #change(connected: boolean): number {
    const before = this.changedAt;
    this.deps.connected = connected;
    this.#notification.show(connected ? "1" : "0");
    this.changedAt = this.deps.context.clock.monotonic();
    return Math.round(this.changedAt - before);
  }
}
