/** Connects alerts to a running broker: its tables, its own problems, its metric and the page. */
import { statfs } from "node:fs/promises";
import { Alerts, type BrokerFinding } from "../../alerts/alerts.ts";
import type { BridgeReport } from "../../bridge/report.ts";
import type { Broker } from "../../broker/broker.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { ofMemory, ofSpace } from "../../operations/attention.ts";
import { Disks } from "../../operations/history/disks.ts";
import type { Scrape } from "../../operations/stats.ts";
import type { Family } from "../../platform/exposition.ts";
import type { Problem } from "../../platform/problem.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { BackupService } from "./backups.ts";
import type { CertificateWatch } from "./certificates.ts";

/** How often the broker is examined while all is well, and while something is wrong. */
const EXAMINE_MS = { well: 5_000, wrong: 1_000 };

const CROWDED_SHOWN_MS = 3_600_000;
const REFUSED_SHOWN_MS = 5_000;

/** The parts of the process that alerts watch. A reload can add tables and bridges. */
export interface AlertSources {
  ingest(): Ingest | undefined;
  bridges(): readonly BridgeReport[];
  readonly backups: BackupService | undefined;
  readonly certificates: CertificateWatch;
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
    const examine = async () => {
      const findings = [...await this.#ofDisks(), ...this.#ofTheRest()];
      if (this.#state === "stopped") return;
      this.alerts.found(findings);
      this.#examineIn(findings.some(({ text }) => text) ? EXAMINE_MS.wrong : EXAMINE_MS.well);
    };
    this.#examination = this.configuration.alerts?.broker
      ? this.broker.context.timers.after(delayMs, () => void examine(), "roughly")
      : undefined;
  }

  async #ofDisks(): Promise<BrokerFinding[]> {
    const { configuration, broker } = this;
    const findings: BrokerFinding[] = [];
    for (const [subject, provider] of broker.providers) {
      const { bytes, freeBytes = 0 } = provider.statistics();
      const most = configuration.storage.providers.get(subject)?.maxBytes ?? 0;
      const folder = new Disks(configuration).folderOf(subject);
      const disk = folder === undefined ? undefined : await statfs(folder).catch(() => null);
      const [free, size] = disk ? [disk.bavail * disk.bsize, disk.blocks * disk.bsize] : [0, 0];
      const [problem] = ofSpace(subject, bytes - freeBytes, most, free, size);
      // A disk that cannot be measured keeps its state.
      if (problem || disk === null) findings.push({ kind: "disk", subject, text: problem?.text });
    }
    return findings;
  }

  *#ofTheRest(): Iterable<BrokerFinding> {
    const { bridges, backups, certificates } = this.sources;
    for (const { text } of ofMemory()) yield { kind: "memory", subject: "process", text };
    for (const { name: subject, connected, reason, client_id, lag_records, sent } of bridges()) {
      const text = `Bridge ${subject} is down: ${reason ?? "it is still connecting"}`;
      if (!connected) yield { kind: "bridge", subject, text };
      // After a start, a webhook counts as connected until its first request has failed.
      else if (client_id === null && lag_records > 0 && sent === 0) {
        yield { kind: "bridge", subject };
      }
    }
    for (const { subject, text } of backups?.problems() ?? []) {
      yield { kind: "backup", subject, text };
    }
    for (const subject of backups?.untried() ?? []) yield { kind: "backup", subject };
    for (const { subject, text } of certificates.expiring()) {
      yield { kind: "certificate", subject, text };
    }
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
    const { journal, tables } = this.alerts;
    const now = this.broker.context.clock.monotonic();
    const texts = [];
    if (journal.waiting > 0 && now - journal.refusedAt < REFUSED_SHOWN_MS) {
      texts.push("Alerts cannot be sent: storage is full or failing");
    }
    if (now - tables.crowdedAt < CROWDED_SHOWN_MS) {
      texts.push("An alert rule has no room for more devices: the log names it");
    }
    return texts.map((text) => ({ kind: "alerts", severity: "critical", subject: "", text }));
  }
}
