/** Connects alerts to a running broker: its tables, its own problems, its metric and the page. */
import { Alerts } from "../../alerts/alerts.ts";
import type { Broker } from "../../broker/broker.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import type { Scrape } from "../../operations/stats.ts";
import { currentValue } from "../../operations/topics/current_value.ts";
import type { Family } from "../../platform/exposition.ts";
import {
  alertNameOf,
  becomesAlert,
  type Doubt,
  type Problem,
  warning,
} from "../../platform/problem.ts";
import type { Timer } from "../../platform/time/timers.ts";

/** How often the broker is examined while all is well, and while something is wrong. */
const EXAMINE_MS = { well: 2_500, wrong: 1_000 };

const CROWDED_SHOWN_MS = 3_600_000;
const FLAPPING_SHOWN_MS = 86_400_000;
const REFUSED_SHOWN_MS = 5_000;

/** The parts of the process that alerts watch. A reload can add tables. */
export interface AlertSources {
  ingest(): Ingest | undefined;
  /** Returns true if the topic is in the tree of the page. */
  isListed(topic: string): boolean;
  /** Returns true if a rule may be gone only because the page's file is missing. */
  awaitsRule(name: string): boolean;
  problems(): readonly (Problem | Doubt)[];
}

export class AlertService {
  #state: "opened" | "started" | "stopped" = "opened";
  #examination: Timer | undefined;

  private constructor(
    private readonly broker: Broker,
    private readonly sources: AlertSources,
    private configuration: Configuration,
    readonly alerts: Alerts,
  ) {}

  /** @throws StorageFailure */
  static async open(broker: Broker, sources: AlertSources, configuration: Configuration) {
    const alerts = await Alerts.open(broker, configuration, sources.ingest);
    alerts.tables.suspended.isAwaited = sources.awaitsRule;
    alerts.tables.isKnown = async (topic) =>
      sources.isListed(topic) || await currentValue(broker, topic) !== undefined;
    return new AlertService(broker, sources, configuration, alerts);
  }

  /** @param routedSince the monotonic time before which no device's silence counts */
  configure(configuration: Configuration, routedSince: number): Promise<void> {
    this.configuration = configuration;
    const ingest = this.sources.ingest();
    if (ingest !== undefined) ingest.watcher = this.alerts.tables;
    return this.alerts.configure(configuration, routedSince);
  }

  /** Call it after each `configure`, once the sessions are restored. */
  async start(): Promise<void> {
    if (this.#state === "stopped") return;
    if (this.#examination === undefined) this.#examineIn(EXAMINE_MS.wrong);
    if (this.#state === "started") return;
    this.#state = "started";
    await this.alerts.start();
  }

  /** Call it before tables and bridges stop. */
  async stop(): Promise<void> {
    this.#state = "stopped";
    this.#examination?.cancel();
    await this.alerts.stop();
  }

  #examineIn(delayMs: number): void {
    const examine = () => {
      const findings = this.sources.problems().filter(becomesAlert).map((problem) => {
        const { text, alert } = problem;
        const namingText = alert && "text" in alert ? undefined : problem.namingText;
        return { text, namingText, ...alert, ...alertNameOf(problem) };
      });
      this.alerts.found(findings);
      this.#examineIn(findings.some(({ text }) => text) ? EXAMINE_MS.wrong : EXAMINE_MS.well);
    };
    this.#examination = this.configuration.alerts.broker
      ? this.broker.context.timers.after(delayMs, examine, "roughly")
      : undefined;
  }

  get families(): readonly Family<Scrape>[] {
    return [{
      name: "saguin_alerts_firing",
      type: "gauge",
      labels: ["rule"],
      help: "Alerts that are firing, also those beyond the limit of a rule.",
      samples: (_scrape, add) => {
        for (const { active, name } of this.alerts.watches) add(active, name);
      },
    }];
  }

  problems(): Problem[] {
    const { journal, tables, time } = this.alerts;
    const now = this.broker.context.clock.monotonic();
    const texts = [];
    if (journal.waiting > 0 && now - journal.refusedAt < REFUSED_SHOWN_MS) {
      texts.push("Alerts are sent only from memory: storage is full or failing");
    }
    if ([...tables.all].some(({ crowdedAt }) => time.running() - crowdedAt < CROWDED_SHOWN_MS)) {
      texts.push("An alert rule has no room for more devices: the log names it");
    }
    return [
      ...texts.map((text): Problem => ({
        kind: "alerts",
        severity: "critical",
        subject: "",
        text,
      })),
      ...this.#ofRules(),
    ];
  }

  /** The texts name no device, because an operator may lack the right to read its table. */
  *#ofRules(): Iterable<Problem> {
    const { tables, time } = this.alerts;
    for (const { rule, watch, seemsWrong } of tables.all) {
      const { name } = rule;
      if (seemsWrong) {
        const text =
          `Alert rule ${name} matches no row of its table: check its topic, value and by`;
        yield warning("rule_unmatched", name, text);
      }
      if (time.running() - watch.flappedAt < FLAPPING_SHOWN_MS) {
        const text =
          `Alert rule ${name} fires and resolves again and again: add or raise keep_firing_for`;
        yield warning("rule_flapping", name, text);
      }
    }
  }
}
