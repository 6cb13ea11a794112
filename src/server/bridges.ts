/** Starts and stops the bridges of a running broker, and provides their metrics. */
import { Bridge } from "../bridge/bridge.ts";
import { parkedView } from "../bridge/outbound/parked_view.ts";
import { type BridgeReport, report } from "../bridge/report.ts";
import type { Broker } from "../broker/broker.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Family } from "../operations/metrics/exposition.ts";
import type { Scrape } from "../operations/metrics/family.ts";
import type { ParkedView } from "../operations/views.ts";

type BridgeMetric = readonly [
  name: string,
  help: string,
  value: (bridge: BridgeReport) => number | boolean | Readonly<Record<string, number>>,
  label?: string,
];

const METRICS: readonly BridgeMetric[] = [
  ["info", "Constant 1 naming a bridge's peer.", (b) => ({ [b.peer]: 1 }), "peer"],
  ["connected", "1 while the link is up.", (b) => b.connected],
  ["stopped", "Constant 0, because no message can stop a bridge.", () => 0],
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

export class BridgeService {
  readonly #bridges: Bridge[] = [];

  constructor(private readonly configuration: Configuration) {}

  /**
   * Opens the bridges. Call it before the broker restores MQTT sessions: restoring a session can
   * publish a Will, which a bridge may need to forward.
   * @throws StorageFailure
   */
  async join(broker: Broker): Promise<void> {
    const home = broker.providers.get(this.configuration.session.storage)!;
    for (const settings of this.configuration.bridges) {
      const bridge = new Bridge(settings, broker, home);
      await bridge.open();
      broker.publisher.copying.push(...bridge.copying);
      this.#bridges.push(bridge);
    }
  }

  start(): void {
    for (const bridge of this.#bridges) bridge.start();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#bridges.map((bridge) => bridge.stop()));
  }

  reports(): BridgeReport[] {
    return this.#bridges.map(report);
  }

  /** Returns the parked topics of the bridge `name`, or undefined if there is no such bridge. */
  parked(name: string): ParkedView | undefined {
    const bridge = this.#bridges.find(({ deps }) => deps.settings.name === name);
    return bridge && parkedView(bridge.outbox.parking);
  }

  get families(): readonly Family<Scrape>[] {
    return METRICS.map(([name, help, value, label]) => ({
      name: `saguin_bridge_${name}`,
      type: name.endsWith("_total") ? "counter" : "gauge",
      labels: label === undefined ? ["bridge"] : ["bridge", label],
      help,
      samples: (_scrape, add) => {
        for (const bridge of this.reports()) {
          const found = value(bridge);
          if (typeof found !== "object") add(Number(found), bridge.name);
          else for (const [of, count] of Object.entries(found)) add(count, bridge.name, of);
        }
      },
    }));
  }
}
