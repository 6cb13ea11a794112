import { errorText } from "../../platform/log/log.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import type { Message } from "../../storage/record.ts";
import type { PeerConnection, Terms } from "../client/connection.ts";
import type { BridgeContext } from "../context.ts";
import type { PeerSubscriptions } from "../inbound/subscriptions.ts";
import type { OutboundRule } from "../outbound/rule.ts";
import { Conflicts } from "./conflicts.ts";
import { ValueCopier } from "./copier.ts";
import { HealingMemory } from "./memory.ts";
import { type IsPending, pendingIn, pendingOn } from "./pending.ts";
import { PeerQueries } from "./queries.ts";
import { type HealingRound, RuleComparison } from "./rule_comparison.ts";
import type { BridgeCore } from "../core.ts";

const POLL_MS = 50;
/**
 * How long in ms the remote broker must be silent before the bridge assumes that all queued
 * messages have arrived. Two network round trips are added to this time.
 */
const QUIET_MS = 300;
/** The longest wait for queued messages to be delivered, before values are synchronized. */
const BACKLOG_MS = 30_000;
/** The delay before another round on the same connection. It doubles with each repetition. */
const AGAIN_MS = 500;
const LONGEST_AGAIN_MS = 3_600_000;
/** The longest time that sending waits after a connect, while the bridge looks for conflicts. */
const HOLD_MS = 15_000;

interface HealedLink {
  readonly terms: Terms;
  /** Undefined if the remote broker does not support comparison queries. */
  readonly peer: PeerQueries | undefined;
  /** Tests whether a value was still waiting to be sent when the bridge connected. */
  readonly wasPending: IsPending;
  /** Set while the values are still to be sent again, which waits for the backlog up to this time. */
  resendsAfter: Nanoseconds | undefined;
  again: boolean;
  againMs: number;
  running: boolean;
}

class LinkLost extends Error {}

/**
 * Makes sure that both brokers have the same last message on each bridged topic. This covers
 * retained messages and `latest` channels, but never jobs or message logs. It runs after each
 * connect, once the queued messages are delivered.
 *
 * If the remote broker is saguin, the bridge compares the last messages and copies those that
 * differ. Other brokers do not support this comparison, so the bridge does two things instead:
 *
 * - After each start, it asks for the remote broker's retained messages.
 * - If the remote broker has lost the bridge's session, the bridge resends the local values.
 */
export class Healer {
  readonly memory: HealingMemory;
  readonly copier: ValueCopier;
  readonly conflicts: Conflicts;
  /** Why the last synchronization failed, or undefined if it succeeded. */
  reason: string | undefined;
  #comparisons: RuleComparison[] = [];
  #link: HealedLink | undefined;
  /**
   * True if the bridge has yet to ask a peer that cannot compare to resend its retained messages.
   */
  #refreshes = true;
  #downSince: Nanoseconds;
  #drops = 0;
  #endedAt = 0;
  /** The next synchronization waits for this, so that two never read values at the same time. */
  #ended: Promise<void> = Promise.resolve();

  constructor(
    private readonly deps: BridgeContext,
    private readonly broker: BridgeCore,
    home: Provider,
    private readonly rules: readonly OutboundRule[],
    private readonly subscriptions: PeerSubscriptions,
    private readonly bridge: {
      readonly outbox: { pump(): void };
      readonly inbox: { readonly lag: number };
    },
  ) {
    this.#downSince = deps.context.clock.wall();
    this.memory = new HealingMemory(deps, home);
    this.copier = new ValueCopier(deps, broker);
    this.conflicts = new Conflicts(
      deps,
      broker,
      rules,
      () => this.#again(),
      () => this.memory.hadMet,
    );
  }

  /**
   * Call it after the bridge's outbound rules have been opened.
   * @throws StorageFailure
   */
  async load(): Promise<void> {
    const { deps, broker, memory, copier, rules } = this;
    await memory.load(rules);
    for (const rule of rules) rule.onTake = (topic) => copier.changed(topic);
    this.#comparisons = deps.settings.rules.map((settings) => {
      const outbound = rules.find((rule) => rule.settings === settings);
      return new RuleComparison({ deps, broker, memory, copier }, settings, outbound);
    }).filter(({ comparable }) => comparable);
  }

  get queries(): PeerQueries | undefined {
    return this.#link?.peer;
  }

  get healing(): boolean {
    return this.#link !== undefined && (this.#link.running || this.copier.sending);
  }

  opened(connection: PeerConnection, terms: Terms, moved: boolean): void {
    const { deps } = this;
    if (moved) this.#forget();
    const peer = terms.isSaguin ? new PeerQueries(deps, connection) : undefined;
    const { cleanSession, rules } = deps.settings;
    if (this.memory.connected(terms.sessionPresent || cleanSession) || cleanSession) this.#forget();
    // A clean session cannot show a loss, and nothing shows that of a value at QoS 0.
    const resends = cleanSession || moved && peer === undefined ||
      rules.some(({ direction, maxQos }) => direction !== "in" && maxQos !== undefined);
    const resendsAfter = resends ? deps.context.clock.wall() : undefined;
    // A new session gets the peer's retained messages with its subscriptions. So does a new filter
    // over MQTT 3.1.1, which cannot tell a repeated job from a new job.
    if (!terms.sessionPresent || connection.level === 4) this.#refreshes = false;
    const wasPending = this.#pendingNow();
    const link = { terms, peer, wasPending, resendsAfter, again: true, againMs: 0, running: false };
    this.#link = link;
    // A value that was dropped during the outage has not reached the peer either.
    const wasUnsent: IsPending = (value) =>
      wasPending(value) || resends && value.timestamp >= this.#downSince;
    this.conflicts.opened(peer, wasUnsent);
    if (peer !== undefined) void this.#findConflicts(link, peer);
    this.#run(link);
  }

  lost(): void {
    this.#downSince = this.deps.context.clock.wall();
    this.#link?.peer?.close();
    this.#link = undefined;
    this.deps.holding = false;
  }

  heard(payload: Uint8Array): void {
    this.#link?.peer?.heard(payload);
  }

  refill(): void {
    this.memory.oweAll();
    this.#forget();
    if (this.#link !== undefined) this.#link.againMs = AGAIN_MS;
    this.#again();
  }

  tick(): void {
    void this.memory.save();
    const { unsent, unstored, peerClock } = this.deps;
    const link = this.#link;
    if (link?.peer && peerClock?.wantsReading()) {
      link.peer.ask({ ask: "look", topics: [] }).catch((error) => this.#failed(link, error));
    }
    // A dropped message may have been the last change of a value.
    const drops = unsent.keep_full + (unsent.damage ?? 0) + unsent.live_queue_full +
      unsent.broadcast_refused +
      unstored.queue_full;
    if (drops !== this.#drops) this.#again();
    this.#drops = drops;
  }

  #forget(): void {
    for (const comparison of this.#comparisons) comparison.forget();
  }

  #again(): void {
    const link = this.#link;
    if (link === undefined) return;
    const idleMs = this.deps.context.clock.monotonic() - this.#endedAt;
    if (!link.running && idleMs > link.againMs) link.againMs = Math.min(link.againMs, AGAIN_MS);
    link.again = true;
    this.#run(link);
  }

  /** If a conflict is possible, sending pauses until the peer answers or a timeout passes. */
  async #findConflicts(link: HealedLink, peer: PeerQueries): Promise<void> {
    const { deps } = this;
    const release = () => {
      if (this.#link !== link || !deps.holding) return;
      deps.holding = false;
      this.bridge.outbox.pump();
    };
    deps.holding = this.conflicts.possible;
    const timer = deps.context.timers.after(HOLD_MS, release);
    await this.conflicts.find(peer).catch((error) => this.#failed(link, error));
    timer.cancel();
    release();
  }

  #run(link: HealedLink): void {
    if (link.running) return;
    link.running = true;
    this.#ended = this.#ended.then(async () => {
      while (link.again && this.#link === link && !this.deps.stopped) {
        await this.#round(link).catch((error) => this.#failed(link, error));
        link.againMs = Math.min(LONGEST_AGAIN_MS, Math.max(AGAIN_MS, 2 * link.againMs));
      }
      link.running = false;
      this.#endedAt = this.deps.context.clock.monotonic();
    });
  }

  async #round(link: HealedLink): Promise<void> {
    const { memory, copier, deps: { context: { clock } } } = this;
    const askedAt = clock.monotonic();
    await this.#until(link, () => clock.monotonic() >= askedAt + link.againMs);
    await this.#untilQuiet(link);
    this.conflicts.settled();
    const deadline = clock.monotonic() + BACKLOG_MS;
    const sent = () =>
      this.#valueSources.every((source) => (source.unheld ?? source).lag === 0) && !copier.sending;
    if (link.againMs > 0) await this.#until(link, () => sent() || clock.monotonic() >= deadline);
    if (sent()) this.conflicts.delivered();
    const { resendsAfter } = link;
    if (resendsAfter !== undefined) {
      await this.#until(link, () => this.#hasSentUpTo(resendsAfter));
      link.resendsAfter = undefined;
      memory.owesValues = true;
    }
    link.again = false;
    const round: HealingRound = {
      isPending: link.peer === undefined && link.againMs === 0 && resendsAfter === undefined
        ? link.wasPending
        : this.#pendingNow(),
      room: () => this.#until(link, () => copier.hasRoom),
      // Some topics change all the time. Their own messages keep them equal.
      undecided: () => link.again ||= link.againMs <= AGAIN_MS,
      again: () => link.again = true,
    };
    const owed = memory.owesValues;
    if (link.peer === undefined) await this.#resend(link, round);
    else for (const comparison of this.#comparisons) await comparison.compare(link.peer, round);
    if (link.peer !== undefined) await memory.save();
    if (owed) {
      // A value that the peer keeps refusing must not keep the round open.
      const latest = clock.monotonic() + BACKLOG_MS;
      const held = () => this.#valueSources.some(({ lane }) => lane.reason !== undefined);
      await this.#until(link, () => !copier.sending || (clock.monotonic() >= latest && held()));
      memory.owesValues = false;
    }
    this.reason = undefined;
  }

  /**
   * Synchronizes values with a peer that does not support comparison queries, such as mosquitto.
   */
  async #resend(link: HealedLink, round: HealingRound): Promise<void> {
    if (this.#refreshes) {
      if (this.subscriptions.refresh()) await this.#untilQuiet(link);
      this.subscriptions.refreshed();
      this.#refreshes = false;
    }
    for (const topic of this.conflicts.contested) {
      await round.room();
      const value = await this.copier.read(topic);
      const rule = this.rules.find((each) => each.carries(topic))!;
      this.conflicts.contested.delete(topic);
      // A later local change is on its way, and makes the values equal by itself.
      if (value === undefined || value === "changed") continue;
      const source = rule.valueSource(this.broker.routes.holder(topic))!;
      if (rule.mayLeave(value) && pendingOn(source, topic)(value)) continue;
      this.copier.send(rule, value, true);
    }
    if (!this.memory.owesValues || !link.terms.retains) return;
    // A peer that is no saguin stores only retained messages.
    const wanted = (value: Message) => value.retain && !this.conflicts.peerHas(value);
    for (const comparison of this.#comparisons) await comparison.sendAll(round, wanted);
  }

  get #valueSources() {
    return this.rules.flatMap((rule) => rule.valueSources);
  }

  #hasSentUpTo(time: Nanoseconds): boolean {
    return this.#valueSources.map((source) => source.unheld ?? source)
      .every(({ lag, since = 0n }) => lag === 0 || since > time);
  }

  #pendingNow(): IsPending {
    const now = this.deps.context.clock.wall();
    const tests = new Map(this.#valueSources.map((source) => [source, pendingIn(source, now)]));
    return (value) => {
      const rule = this.rules.find((each) => each.carries(value.topic));
      const source = rule?.valueSource(this.broker.routes.holder(value.topic));
      return source !== undefined && rule!.mayLeave(value) && tests.get(source)!(value);
    };
  }

  async #untilQuiet(link: HealedLink): Promise<void> {
    const { deps, deps: { context: { clock } } } = this;
    if (deps.settings.rules.every(({ direction }) => direction === "out")) return;
    const began = clock.monotonic();
    await this.#until(link, () => !this.subscriptions.asking);
    const pauseMs = QUIET_MS + 2 * (clock.monotonic() - began);
    let received = deps.received;
    let heardAt = clock.monotonic();
    await this.#until(link, () => {
      const now = clock.monotonic();
      if (deps.received !== received || this.bridge.inbox.lag > 0) {
        received = deps.received;
        heardAt = now;
      }
      return now - heardAt >= pauseMs || now - began >= BACKLOG_MS;
    });
  }

  async #until(link: HealedLink, condition: () => boolean): Promise<void> {
    const { deps } = this;
    for (let waitMs = POLL_MS;; waitMs = Math.min(10 * POLL_MS, waitMs + 5)) {
      if (this.#link !== link || deps.stopped) throw new LinkLost();
      if (condition()) return;
      await new Promise<void>((resolve) => deps.context.timers.after(waitMs, resolve));
    }
  }

  #failed(link: HealedLink, error: unknown): void {
    if (this.#link !== link || this.deps.stopped) return;
    link.again = true;
    const reason = errorText(error);
    if (this.reason === undefined) {
      this.deps.warn("a bridge cannot compare its values with the peer's and tries again", {
        reason,
      });
    }
    this.reason = reason;
  }
}
