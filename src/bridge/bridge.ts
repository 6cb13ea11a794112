import type { Timer } from "../platform/time/timers.ts";
import { COMPARISON_TOPIC } from "../broker/peers/comparison.ts";
import { PROGRESS_TOPIC } from "../broker/peers/progress_format.ts";
import type { BridgeConfiguration } from "../config/resolve/bridges.ts";
import { PacketType } from "../mqtt/packet.ts";
import type { Provider } from "../storage/contract.ts";
import type { Headers, Message } from "../storage/record.ts";
import { intersects } from "../topics/filter.ts";
import { TopicMapping } from "../topics/template.ts";
import { BridgeBase } from "./base.ts";
import { DISCONNECT } from "./client/client_packets.ts";
import {
  type ConnectionEvents,
  type ConnectionLoss,
  PeerConnection,
  type Terms,
} from "./client/connection.ts";
import { type Incoming, type PeerAcknowledgement, refusalText } from "./client/server_packets.ts";
import { CopyRestraint } from "./copy_restraint.ts";
import { Healer } from "./heal/healer.ts";
import { HealthReporter } from "./health.ts";
import { Inbox } from "./inbound/inbox.ts";
import { Screening } from "./inbound/screening.ts";
import { PeerSubscriptions } from "./inbound/subscriptions.ts";
import { retainedText } from "./notes.ts";
import type { BridgeLane } from "./outbound/lane.ts";
import { LossCheck } from "./outbound/loss_check.ts";
import { BridgeOutbox } from "./outbound/outbox.ts";
import type { AddedAt } from "./outbound/sources.ts";
import { PeerClock } from "./peer_clock.ts";
import { Retry } from "./retry.ts";
import { SpareSearch } from "./spare_search.ts";
import type { BridgeCore } from "./core.ts";

/** A connection that has lasted this long, or has carried a message, resets the backoff. */
const STEADY_MS = 10_000;
const MOST_REASONS = 8;
/** The pauses before `online` is sent again to a peer that could not store it. */
const ANNOUNCE_AGAIN_MS = { first: 2_000, longest: 60_000 };

/**
 * One configured bridge: an MQTT client connection to another broker. The bridge reconnects with a
 * growing delay after each failure, and keeps its state across connections.
 */
export class Bridge extends BridgeBase implements ConnectionEvents {
  readonly inbox: Inbox;
  readonly outbox: BridgeOutbox;
  readonly subscriptions: PeerSubscriptions;
  readonly healer: Healer;
  readonly retry: Retry;
  #connection: PeerConnection | undefined;
  readonly #status: BridgeLane;
  readonly #screening: Screening;
  readonly #losses = new LossCheck(this.deps, this.rules, () => this.outbox.pump());
  readonly #spares = new SpareSearch(this.deps, (refusal) => {
    const reason = `the peer cannot write to its disk: ${refusalText(refusal)}`;
    this.#connection!.end({ reason, kind: "read_only" });
    this.outbox.parking.recovered();
  });
  #health = new HealthReporter(this.broker.peers);
  #announcing = false;
  #announceAgain: Timer | undefined;
  /** Whether a saguin was last found at each address. */
  readonly #isSaguin = new Map<string, boolean>();
  readonly #said = new Set<string>();
  #carriedBefore = 0;
  #copy: CopyRestraint;

  constructor(settings: BridgeConfiguration, broker: BridgeCore, home: Provider) {
    super(settings, broker, home);
    this.#copy = new CopyRestraint(broker.peers.copyMark, settings.name, broker.context.log);
    const { context } = broker;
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
      broker.peers.relays,
      (message) => {
        this.inbox.sent(message);
        this.healer.conflicts.sent(message);
      },
    );
    this.retry = new Retry(settings, context.timers, () => this.#connect());
    this.#status = this.outbox.lane(settings.statusTopic ?? "", false);
  }

  protected override async load(): Promise<void> {
    await this.broker.peers.serve();
    await this.broker.peers.copyMark.start();
    await this.subscriptions.load();
    await this.inbox.load();
  }

  override async open(addedAt: AddedAt): Promise<void> {
    await super.open(addedAt);
    await this.healer.load();
  }

  override continueCounts(old: BridgeBase): void {
    super.continueCounts(old);
    if (!(old instanceof Bridge)) return;
    this.#health = old.#health;
    this.#copy = old.#copy;
  }

  #feedsLog(filter: string): boolean {
    return this.deps.settings.rules.some((rule) =>
      rule.direction !== "out" && intersects(rule.filter, filter) &&
      this.broker.routes.touched(new TopicMapping(rule.filter, rule.topic).image)
        .some(({ kind }) => kind !== "latest")
    );
  }

  protected override begin(): void {
    if (this.#copy.id !== undefined) {
      this.deps.warn("the database is a restored copy, so a bridge gives way to its original");
    }
    this.#connect();
  }

  protected override get awaitsAnswer(): boolean {
    return this.deps.connected && this.outbox.inFlight > 0;
  }

  protected override async end(): Promise<void> {
    // With a status topic, no DISCONNECT is sent, so that the peer publishes the "offline" Will.
    if (this.deps.connected && this.deps.settings.statusTopic === undefined) {
      this.#connection!.send(DISCONNECT);
    }
    await this.moment();
    this.#connection?.end({ reason: "the broker stops" });
    await this.healer.memory.save();
  }

  override get protocol(): "5" | "3.1.1" | undefined {
    if (!this.deps.connected) return undefined;
    return this.#connection!.level === 5 ? "5" : "3.1.1";
  }

  protected override tick(): void {
    this.healer.tick();
    this.inbox.hearWaiting();
    super.tick();
    this.#health.tick(this.rules);
    const { connected, context: { clock } } = this.deps;
    if (connected) this.#copy.connectedFor(clock.monotonic() - this.changedAt);
  }

  #connect(
    level = this.deps.settings.level ?? 5,
    greeting = this.deps.settings.connectUserProperties,
    asBridge = level === 4 && this.deps.settings.tryPrivate,
  ): void {
    const { settings, context } = this.deps;
    context.log.debug("a bridge tries to connect", { bridge: settings.name, mqtt_level: level });
    const dialled = { ...settings, peer: this.deps.addresses.current };
    const { id } = this.#copy;
    this.#connection = new PeerConnection(dialled, level, this, context, greeting, asBridge, id);
    void this.#connection.run();
  }

  isOwn(greeting: Headers): boolean {
    return this.broker.peers.relays.isOwn(greeting);
  }

  opened(terms: Terms): void {
    const { deps, deps: { settings, context } } = this;
    const connection = this.#connection!;
    const downMs = this.change(true);
    const peer = deps.addresses.current.text;
    const fields = { bridge: settings.name, peer, protocol: this.protocol };
    if (deps.whyDown === undefined) context.log.info("bridge link up", fields);
    else deps.warn("bridge link up again", { ...fields, down_ms: downMs });
    if (settings.tryPrivate && connection.level === 4 && !connection.asBridge) {
      deps.warn("the peer of a bridge refuses try_private");
    }
    deps.whyDown = undefined;
    this.connections++;
    deps.addresses.connected();
    this.#isSaguin.set(peer, terms.isSaguin);
    this.#said.clear();
    this.#carriedBefore = deps.sent + deps.received;
    const { clockRuns } = this.broker.peers;
    deps.peerClock = terms.clock &&
      new PeerClock(
        settings.name,
        clockRuns,
        context.clock,
        terms.clock.reading,
        terms.clock.tookMs,
      );
    // A session at another address may be the same one, as at a standby, or an older one of
    // another broker. Only a saguin gives its messages ids that tell them apart.
    const moved = this.healer.memory.moveTo(peer);
    this.inbox.opened(connection, terms.sessionPresent && (!moved || terms.isSaguin));
    this.subscriptions.opened(connection, terms, moved);
    this.#screening.placed = terms.isSaguin;
    this.healer.opened(connection, terms, moved);
    this.#losses.opened(this.healer.queries, peer);
    this.outbox.opened(connection, terms, moved);
    this.#health.opened(terms.isSaguin ? connection : undefined);
    this.#announce();
    this.tick();
  }

  #announce(pauseMs = ANNOUNCE_AGAIN_MS.first): void {
    this.#announceAgain?.cancel();
    const { statusTopic } = this.deps.settings;
    if (statusTopic === undefined || this.#announcing) return;
    this.#announcing = true;
    const message = retainedText(statusTopic, "online");
    const tryLater = () => {
      this.#announceAgain = this.deps.context.timers.after(pauseMs, () => {
        if (!this.deps.connected || this.deps.stopped) return;
        this.#announce(Math.min(2 * pauseMs, ANNOUNCE_AGAIN_MS.longest));
      });
    };
    this.#status.add({
      message,
      perishable: false,
      tryLater,
      done: () => this.#announcing = false,
    });
  }

  published(packet: Incoming): void {
    if (packet.topic === COMPARISON_TOPIC && packet.qos === 0) this.healer.heard(packet.payload);
    else if (packet.topic === PROGRESS_TOPIC && packet.qos === 0) {
      this.#losses.heard(packet.payload);
    } else this.inbox.take(this.deps.peerClock?.received(packet) ?? packet);
  }

  answered(answer: PeerAcknowledgement): void {
    if (answer.type === PacketType.Pubrel) this.inbox.release(answer.packetId);
    else if (answer.type >= PacketType.Suback) this.subscriptions.answered(answer);
    else {
      const topic = this.outbox.topicInFlight(answer.packetId);
      if (topic !== undefined) this.#spares.answered(topic, answer);
      this.outbox.answered(answer);
    }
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

  isHeldUp(): boolean {
    return this.outbox.isHeldUp;
  }

  ended(loss: ConnectionLoss): void {
    const { reason, kind } = loss;
    const { deps, deps: { settings, connected } } = this;
    const peer = deps.addresses.current.text;
    const awayMs = connected ? this.#lost(loss) : 0;
    if (deps.stopped) return;
    if (awayMs > 0) return this.#stayAway(awayMs, reason);
    if (kind === "version" && settings.level === undefined && this.#connection!.level === 5) {
      return this.#connect(4);
    }
    if (kind === "version" && this.#connection!.asBridge) return this.#connect(4, false, false);
    // Every later attempt sends the User Properties again, because the refusal may have had another
    // cause, and two saguin brokers need the properties to detect duplicates.
    const { level, greeting } = this.#connection!;
    if (kind === "properties" && level === 5 && greeting && !this.#isSaguin.get(peer)) {
      return this.#connect(5, false);
    }
    deps.whyDown = deps.addresses.failed(reason);
    this.outbox.dropUnkept();
    if (kind !== "resend" && deps.addresses.advance()) this.#connect();
    else this.retry.failed();
    if (this.#said.has(peer + reason) || this.#said.size >= MOST_REASONS) return;
    this.#said.add(peer + reason);
    const fields = { bridge: settings.name, peer, reason };
    if (connected) deps.warn("bridge link down", fields);
    else deps.warn("a bridge cannot connect and keeps trying", fields);
  }

  /** The other addresses are not tried, because they may lead to the same session. */
  #stayAway(pauseMs: number, reason: string): void {
    const { deps } = this;
    deps.whyDown = "this broker runs on a restored copy and keeps losing its connection, so its " +
      `original may be alive; it waits ${pauseMs / 1_000} s before it tries again`;
    deps.warn("a bridge of a restored copy backs off, because its original may be alive", {
      peer: deps.addresses.current.text,
      reason,
      pause_ms: pauseMs,
    });
    this.outbox.dropUnkept();
    this.retry.failed(pauseMs);
  }

  /** Returns how long a restored copy must stay away, in ms. */
  #lost(loss: ConnectionLoss): number {
    const carried = this.deps.sent + this.deps.received > this.#carriedBefore;
    const upMs = this.change(false);
    this.withdrawUnstored("the link ended");
    this.inbox.lost();
    this.subscriptions.lost();
    this.healer.lost();
    this.#losses.lost();
    this.#health.lost();
    this.#spares.reset();
    // A message that was set aside has its own retry delay. Reconnect soon for the other rules.
    const setAside = this.outbox.lost(loss);
    if (upMs >= STEADY_MS || carried || setAside) this.retry.reset();
    return this.#copy.lost(
      loss,
      upMs,
      this.deps.settings.retryMaxMs,
      this.#connection!.isKnownCopy,
    );
  }
}
