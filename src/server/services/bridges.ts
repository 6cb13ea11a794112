/** Starts, reloads and stops the bridges of a running broker, and provides their metrics. */
import { bridgeProblems } from "../../bridge/problems.ts";
import { isDeepStrictEqual } from "node:util";
import type { BridgeBase } from "../../bridge/base.ts";
import { Bridge } from "../../bridge/bridge.ts";
import { DefaultBuffers } from "../../bridge/default_buffers.ts";
import { type ParkedView, parkedView } from "../../bridge/outbound/parked_view.ts";
import { type OutboundView, outboundView } from "../../bridge/outbound_view.ts";
import { type BridgeReport, mqttBridge, report, withoutNames } from "../../bridge/report.ts";
import { ChannelSource } from "../../bridge/outbound/channel_source.ts";
import type { Channel } from "../../broker/channels/channel.ts";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import { errorText } from "../../platform/log/log.ts";
import { memory } from "../../platform/memory/account.ts";
import { BRIDGE_QUEUES } from "../../bridge/outbound/live_source.ts";
import { Serial } from "../../platform/async/serial.ts";
import { type AppendStore, StorageFailure } from "../../storage/contract.ts";
import type { Offset } from "../../storage/record.ts";
import type { Configuration } from "../../config/configuration.ts";
import { critical, type Doubt, type Problem } from "../../platform/problem.ts";
import type { Family } from "../../platform/exposition.ts";
import type { SeekableBridge } from "../../operations/views.ts";
import type { Scrape } from "../../operations/stats.ts";
import type { BridgeCore } from "../../bridge/core.ts";

type BridgeMetric = readonly [
  name: string,
  help: string,
  value: (
    status: BridgeReport,
    bridge: BridgeBase,
  ) => number | boolean | Readonly<Record<string, number>>,
  label?: string,
];

const METRICS: readonly BridgeMetric[] = [
  ["info", "Constant 1 naming a bridge's peer.", (b) => ({ [b.peer]: 1 }), "peer"],
  ["connected", "1 while the link is up.", (b) => b.connected],
  [
    "stopped",
    "1 while at least one topic is parked, and for 15 minutes after an oversized inbound " +
    "message was discarded. The bridge still forwards its other messages.",
    (b, { deps }) => b.parked_topics > 0 || deps.alertsOversized || deps.gone,
  ],
  ["held", "1 while the peer or local storage refuses the messages of a rule.", (b) => b.held],
  ["lag_records", "Records that wait to be sent.", (b) => b.lag_records],
  ["lag_seconds", "Age of the oldest record that waits to be sent.", (b) => b.lag_seconds],
  ["sent_total", "Records forwarded to the peer.", (b) => b.sent],
  [
    "loops_skipped_total",
    "Records not forwarded because they arrived over a bridge.",
    (b) => b.loops_skipped,
  ],
  ["unsent_total", "Records outbound rules did not send.", (b) => b.unsent, "cause"],
  ["received_total", "Records that arrived from the peer.", (b) => b.received],
  ["unstored_total", "Records from the peer not stored.", (b) => b.unstored, "cause"],
  ["reconnects_total", "Reconnections of the link.", (b) => b.reconnects],
  [
    "retries_total",
    "Attempts after a failure to connect, send, subscribe or store.",
    (b) => b.retries,
  ],
  ["parked_topics", "Topics whose next record the peer keeps refusing.", (b) => b.parked_topics],
  ["parked_records", "Records that wait on parked topics.", (b) => b.parked_records],
];

/** The delay before a bridge that a reload could not open is tried again. */
const REOPEN_MS = 5_000;

export class BridgeService {
  #bridges: BridgeBase[] = [];
  #wanted: readonly BridgeConfiguration[];
  #broker!: BridgeCore;
  /** For each channel that a reload added, the offset of its first message after that reload. */
  readonly #addedAt = new Map<Channel, Offset>();
  /** The channels that existed when each bridge was opened. */
  readonly #channelsOf = new WeakMap<BridgeBase, ReadonlySet<Channel>>();
  #known = new Set<Channel>();
  readonly #changes = new Serial();
  #stopped = false;

  constructor(private readonly configuration: Configuration) {
    this.#wanted = configuration.bridges;
  }

  /**
   * Call it before the broker restores MQTT sessions: restoring a session can publish a Will, which
   * a bridge may need to forward.
   * @throws StorageFailure
   */
  async join(broker: BridgeCore): Promise<void> {
    this.#broker = broker;
    this.#known = new Set(broker.channels);
    broker.peers.copyMark.bridges = () =>
      this.#wanted.filter(({ webhook }) => webhook === undefined).map(({ name }) => name);
    memory.add({
      name: BRIDGE_QUEUES,
      measure: (report) => {
        for (const bridge of this.#bridges) {
          const { deps, rules } = bridge;
          const mqtt = mqttBridge(bridge);
          const holders = [
            ...mqtt ? [mqtt.inbox, mqtt.healer.copier] : [],
            ...rules.flatMap(({ sources }) => sources),
          ];
          report(holders.reduce((sum, { bytes }) => sum + bytes, 0), "bridge", deps.settings.name);
        }
      },
    });
    const rules = () => this.#bridges.flatMap(({ rules }) => rules);
    broker.fullStorage.add(
      new DefaultBuffers(() => rules().flatMap((rule) => rule.defaultBuffers)),
    );
    for (const settings of this.#wanted) this.#swap(undefined, await this.#open(settings));
  }

  start(): void {
    for (const bridge of this.#bridges) bridge.start();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#changes.ended();
    await Promise.all(this.#bridges.map((bridge) => bridge.stop()));
  }

  /** Call it right after the reload has added its channels. `update` then applies the list. */
  want(bridges: readonly BridgeConfiguration[]): void {
    this.#wanted = bridges;
    for (const channel of this.#broker.channels) {
      if (!this.#known.has(channel)) this.#addedAt.set(channel, channel.store.next());
    }
    this.#known = new Set(this.#broker.channels);
  }

  get buffers(): AppendStore[] {
    return this.#bridges.flatMap(({ buffers }) => buffers);
  }

  runs(settings: BridgeConfiguration): boolean {
    return this.#wanted.some((each) => isDeepStrictEqual(each, settings));
  }

  /** Makes the running bridges match the configuration. The promise never rejects. */
  update(): Promise<void> {
    return this.#changes.run(async () => {
      const { log, timers } = this.#broker.context;
      const wanted = new Map(this.#wanted.map((settings) => [settings.name, settings]));
      const outdated = this.#bridges.filter((bridge) =>
        !this.#runsAs(bridge, wanted.get(bridge.deps.settings.name))
      );
      if (this.#stopped) return;
      for (const bridge of this.#bridges) if (!outdated.includes(bridge)) bridge.reloaded();
      await Promise.all(outdated.map((bridge) => this.#retire(bridge, wanted)));
      let failed = false;
      for (const [name, settings] of wanted) {
        const old = this.#named(name);
        if (this.#stopped || (old !== undefined && !outdated.includes(old))) continue;
        try {
          const bridge = await this.#open(settings);
          this.#swap(old, bridge);
          bridge.start();
          log.info(old ? "a reload changed a bridge" : "a reload added a bridge", { bridge: name });
        } catch (error) {
          failed = true;
          const fields = { bridge: name, error: errorText(error) };
          log.error("a reloaded bridge cannot read its storage and tries again", fields);
        }
      }
      if (failed) timers.after(REOPEN_MS, () => void this.update());
    });
  }

  /** Returns true if `bridge` can keep running after a reload. */
  #runsAs(bridge: BridgeBase, settings: BridgeConfiguration | undefined): boolean {
    if (bridge.deps.stopped || !isDeepStrictEqual(bridge.deps.settings, settings)) return false;
    const known = this.#channelsOf.get(bridge)!;
    return bridge.rules.every(({ filter }) =>
      this.#broker.routes.touched(filter).every((channel) => known.has(channel))
    );
  }

  /** A changed bridge keeps buffering outgoing messages until its replacement is ready. */
  async #retire(
    bridge: BridgeBase,
    wanted: ReadonlyMap<string, BridgeConfiguration>,
  ): Promise<void> {
    const { name, notificationTopic } = bridge.deps.settings;
    await bridge.stop();
    await bridge.close();
    if (wanted.get(name)?.notificationTopic !== notificationTopic) bridge.withdrawNotification();
    if (wanted.has(name)) return;
    this.#swap(bridge, undefined);
    await bridge.removed();
    this.#broker.context.log.info("a reload removed a bridge", { bridge: name });
  }

  async #open(settings: BridgeConfiguration): Promise<BridgeBase> {
    const broker = this.#broker;
    const home = broker.providers.get(this.configuration.session.storage)!;
    const { webhook } = settings;
    const bridge = webhook === undefined
      ? new Bridge(settings, broker, home)
      : new (await import("../../bridge/webhook/webhook.ts")).Webhook(
        settings,
        webhook,
        broker,
        home,
      );
    const old = this.#named(settings.name);
    if (old !== undefined) bridge.deps.losses = old.deps.losses;
    const known = old && this.#channelsOf.get(old);
    this.#channelsOf.set(bridge, new Set(broker.channels));
    broker.peers.relays.active = true;
    try {
      await bridge.open((channel) =>
        known?.has(channel) === false ? this.#addedAt.get(channel) : undefined
      );
    } catch (error) {
      await bridge.close();
      throw error;
    }
    return bridge;
  }

  /**
   * Replaces the bridge `old` with `bridge` in one step, so that every publish reaches one of them.
   */
  #swap(old: BridgeBase | undefined, bridge: BridgeBase | undefined): void {
    const { copying } = this.#broker.publisher;
    for (const each of old?.copying ?? []) copying.splice(copying.indexOf(each), 1);
    copying.push(...bridge?.copying ?? []);
    if (old !== undefined) bridge?.continueCounts(old);
    const order = this.#wanted.map(({ name }) => name);
    const placeOf = ({ deps }: BridgeBase) => order.indexOf(deps.settings.name);
    this.#bridges = [...this.#bridges.filter((each) => each !== old), ...bridge ? [bridge] : []]
      .sort((a, b) => placeOf(a) - placeOf(b));
  }

  #named(name: string): BridgeBase | undefined {
    return this.#bridges.find(({ deps }) => deps.settings.name === name);
  }

  /** Returns undefined if there is no such bridge. */
  seekable(name: string): SeekableBridge | undefined {
    const bridge = this.#named(name);
    return bridge && {
      filters: bridge.rules.map(({ filter }) => filter),
      positions: bridge.rules.flatMap(({ filter, sources }) =>
        sources.filter((source) => source instanceof ChannelSource).map(({ channel, reader }) => ({
          filter,
          log: channel.store,
          seek: (offset: Offset) =>
            this.#changes.run(async () => {
              if (bridge.deps.stopped) {
                throw new StorageFailure("failed", "the bridge was reloaded");
              }
              await reader.stream.seek(offset, "operator");
            }),
        }))
      ),
      refill: () => mqttBridge(bridge)?.healer.refill(),
    };
  }

  *problems(): Iterable<Problem | Doubt> {
    for (const bridge of this.#bridges) yield* bridgeProblems(bridge);
    for (const { name } of this.#wanted.filter(({ name }) => !this.#named(name))) {
      yield critical("bridge", name, `Bridge ${name} is down: it has not yet read its storage`);
    }
  }

  reports(namesClients = true): BridgeReport[] {
    const reports = this.#bridges.map(report);
    return namesClients ? reports : reports.map(withoutNames);
  }

  outbound(): OutboundView[] {
    return this.#bridges.map(outboundView);
  }

  /** Returns undefined if there is no such bridge. */
  parked(name: string): ParkedView | undefined {
    const bridge = this.#named(name);
    return bridge && parkedView(bridge.outbox.parking);
  }

  get families(): readonly Family<Scrape>[] {
    return METRICS.map(([name, help, value, label]) => ({
      name: `saguin_bridge_${name}`,
      type: name.endsWith("_total") ? "counter" : "gauge",
      labels: label === undefined ? ["bridge"] : ["bridge", label],
      help,
      samples: (_scrape, add) => {
        for (const bridge of this.#bridges) {
          const status = report(bridge);
          const found = value(status, bridge);
          if (typeof found !== "object") add(Number(found), status.name);
          else for (const [of, count] of Object.entries(found)) add(count, status.name, of);
        }
      },
    }));
  }
}
