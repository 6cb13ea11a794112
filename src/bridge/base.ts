import type { Copying } from "../broker/publishing/copies.ts";
import type { BridgeConfiguration } from "../config/resolve/bridges.ts";
import { endsWithin } from "../platform/async/waiting.ts";
import { type AppendStore, flushedEnd, type Provider } from "../storage/contract.ts";
import { BRIDGE_NOTES } from "../storage/notes/rows.ts";
import { RETRY_BUDGET } from "../storage/notes/bridge_kinds.ts";
import { isSystem } from "../topics/filter.ts";
import { BridgeContext } from "./context.ts";
import { Note } from "./notes.ts";
import { Notification } from "./notification.ts";
import { RuleHistory } from "./outbound/history.ts";
import type { BridgeOutbox } from "./outbound/outbox.ts";
import { OutboundRule } from "./outbound/rule.ts";
import { type AddedAt, openSources } from "./outbound/sources.ts";
import type { Retry } from "./retry.ts";
import { BridgeStall } from "./stall.ts";
import type { BridgeCore } from "./core.ts";

const TICK_MS = 1_000;
/** How long a stopping bridge waits for the peer's acknowledgements. */
const GOODBYE_MS = 1_000;
const MOMENT_MS = 5;

/**
 * What MQTT bridges and webhooks share: the outbound rules with their positions, the counters and
 * the state of the link. A subclass carries the messages to the peer.
 */
export abstract class BridgeBase {
  readonly deps: BridgeContext;
  readonly rules: OutboundRule[] = [];
  abstract readonly outbox: Pick<BridgeOutbox, "lane" | "parking" | "inFlight" | "countMemory">;
  abstract readonly retry: Retry;
  readonly stall = new BridgeStall();
  /** The stores in which its messages on ordinary topics wait. */
  buffers: readonly AppendStore[] = [];
  connections = 0;
  /** The time at which the link last came up or went down, in ms on the monotonic clock. */
  changedAt: number;
  readonly #notification: Notification;
  #uncount: (() => void) | undefined;

  /** @param home the provider that holds the broker's sessions */
  constructor(
    settings: BridgeConfiguration,
    protected readonly broker: BridgeCore,
    protected readonly home: Provider,
  ) {
    this.deps = new BridgeContext(settings, broker.context);
    this.changedAt = broker.context.clock.monotonic();
    this.#notification = new Notification(this.deps, broker);
  }

  /** The protocol of the link, or undefined while the link is down. */
  abstract get protocol(): "5" | "3.1.1" | "http" | undefined;

  get isRateLimited(): boolean {
    return false;
  }

  get isFallingBehind(): boolean {
    return false;
  }

  protected abstract get awaitsAnswer(): boolean;

  protected abstract begin(): void;

  protected abstract end(): Promise<void>;

  /** Loads the stored state that the subclass needs before the rules are opened. */
  protected async load(): Promise<void> {}

  reloaded(): void {}

  async removed(): Promise<void> {}

  /** @throws StorageFailure */
  async open(addedAt: AddedAt): Promise<void> {
    // Restored sessions may subscribe to the topic under `$SYS`, so it must exist before them.
    if (isSystem(this.deps.settings.notificationTopic ?? "")) this.#notification.show("0");
    await this.home.addStores([{ channel: BRIDGE_NOTES, kind: "latest" }]);
    await this.deps.losses.load(this.home);
    await this.load();
    await this.outbox.parking.budget.load(
      new Note(this.home, RETRY_BUDGET, this.deps.settings.name, "parked", "budget"),
    );
    const history = await RuleHistory.load(this.deps, this.broker, this.home);
    this.buffers = history.buffers;
    for (const settings of this.deps.settings.rules) {
      if (settings.direction === "in") continue;
      const rule = new OutboundRule(settings, this.rules, this.deps, this.broker.peers.relays);
      this.rules.push(rule);
      await openSources(rule, this.broker, history, this.outbox, addedAt);
    }
    await history.save();
  }

  /** The hooks for ordinary topics, whose messages the bridge cannot read from a channel. */
  get copying(): Copying[] {
    return this.rules.flatMap(({ copying }) => copying ?? []);
  }

  /** Detaches a stopped bridge from the stored messages, and saves its read positions. */
  async close(): Promise<void> {
    this.deps.stopped = true;
    this.deps.whyDown ??= "the bridge is being reloaded";
    for (const rule of this.rules) rule.close();
    await this.deps.context.drain.flush("answering");
  }

  /** Continues the counters of the bridge that this bridge replaces after a reload. */
  continueCounts({ deps: old, connections }: BridgeBase): void {
    const { deps } = this;
    deps.sent += old.sent;
    deps.received += old.received;
    deps.loopsSkipped += old.loopsSkipped;
    deps.oversizedAlertUntil = old.oversizedAlertUntil;
    this.connections = connections;
    for (const kind of ["unsent", "unstored"] as const) {
      const counts: Record<string, number> = deps[kind];
      for (const [cause, count] of Object.entries(old[kind])) {
        if (cause in counts) counts[cause] += count;
      }
    }
  }

  /** Deletes the retained message that reports whether the bridge is connected. */
  withdrawNotification(): void {
    this.#notification.show("");
  }

  start(): void {
    const tick = () => {
      if (this.deps.stopped) return;
      this.tick();
      this.stall.tick(this.deps, this.rules);
      this.deps.context.timers.after(TICK_MS, tick);
    };
    this.#notification.show("0");
    this.#uncount = this.outbox.countMemory();
    tick();
    this.begin();
  }

  /** Messages that reach storage after this call are forwarded at the broker's next start. */
  async stop(): Promise<void> {
    const { clock, timers } = this.deps.context;
    if (this.#awaitsFlush) await this.#sendUnflushed();
    const deadline = clock.monotonic() + GOODBYE_MS;
    this.deps.stopped = true;
    this.#uncount?.();
    this.retry.reset();
    while (this.awaitsAnswer && clock.monotonic() < deadline) await this.moment();
    this.withdrawUnstored("the bridge stopped");
    await this.end();
    await endsWithin(this.deps.losses.save(), GOODBYE_MS, timers);
    await this.outbox.parking.budget.save();
  }

  get #hasMoreToSend(): boolean {
    const { deps, rules } = this;
    return deps.connected && rules.some(({ sources }) => sources.some(({ lag }) => lag > 0));
  }

  get #awaitsFlush(): boolean {
    const stores = [...this.buffers, ...this.broker.channels.map(({ store }) => store)];
    return this.#hasMoreToSend && stores.some((store) => flushedEnd(store) < store.next());
  }

  /** Gives the records that wait for a flush a short time to leave. */
  async #sendUnflushed(): Promise<void> {
    const { clock, timers } = this.deps.context;
    const deadline = clock.monotonic() + GOODBYE_MS;
    // A provider logs its failed flush, and the records then wait for the next start.
    const flushed = this.broker.providers.values().map(({ flushes }) => flushes?.all());
    await endsWithin(Promise.allSettled(flushed), GOODBYE_MS, timers);
    while (this.#hasMoreToSend && clock.monotonic() < deadline) await this.moment();
  }

  protected moment(): Promise<void> {
    return new Promise((resolve) => this.deps.context.timers.after(MOMENT_MS, resolve));
  }

  protected tick(): void {
    this.#notification.tick();
    void this.outbox.parking.budget.save();
    for (const { sources } of this.rules) for (const source of sources) source.tick();
    this.deps.losses.tick();
  }

  /** Refuses the publishes that wait for the peer because their buffer could not store them. */
  protected withdrawUnstored(why: string): void {
    for (const { bypass } of this.rules) bypass?.withdraw(why);
  }

  /** Returns how long the previous state lasted, in milliseconds. */
  protected change(connected: boolean): number {
    const before = this.changedAt;
    this.deps.connected = connected;
    this.#notification.show(connected ? "1" : "0");
    this.changedAt = this.deps.context.clock.monotonic();
    return Math.round(this.changedAt - before);
  }
}
