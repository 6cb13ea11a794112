import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../broker/broker.ts";
import type { Configuration } from "../../config/configuration.ts";
import { ALERT_NOTES } from "../../storage/notes/rows.ts";
import { ALERTS } from "../../topics/filter.ts";
import type { Prepare } from "../reload/reload.ts";
import type { AlertService, AlertSources } from "./alerts.ts";

/** Switches alerts on and off, at the start and by a reload. It loads them on first use. */
export class AlertsSwitch {
  /** Undefined until alerts have been needed. */
  service: AlertService | undefined;
  /** The monotonic time since which the tables have taken the topics that they take now. */
  #routedSince = 0;

  constructor(
    private readonly broker: () => Broker,
    private readonly sources: AlertSources,
    private configuration: Configuration,
  ) {}

  /**
   * Call it after the tables are open and before the sessions are restored, whose Wills are readings.
   * @throws StorageFailure
   */
  async join(): Promise<void> {
    const { retained, providers, context: { clock } } = this.broker();
    // An earlier run may have left rules to forget, and alerts to resolve and then remove.
    const isNeeded = this.configuration.alerts !== undefined ||
      providers.values().some(({ unopened }) => unopened?.includes(ALERT_NOTES)) ||
      retained.size() > 0 && (await retained.scan(`${ALERTS}#`, 0, false).next(1)).length > 0;
    if (isNeeded) await this.#open(this.configuration);
    this.#routedSince = clock.monotonic();
    await this.#apply();
  }

  /** This step must run after the step for tables. */
  readonly reload: Prepare = (_now, next) => ({
    open: async () => void (next.alerts && await this.#open(next)),
    apply: () => {
      if (!isDeepStrictEqual(next.ingest?.routes, this.configuration.ingest?.routes)) {
        this.#routedSince = this.broker().context.clock.monotonic();
      }
      this.configuration = next;
    },
    // Only now is a webhook of the same reload open, and it must get the first alerts.
    report: () => void this.#apply().then(() => this.service?.start()),
  });

  async #open(configuration: Configuration): Promise<void> {
    if (this.service !== undefined) return;
    const { AlertService } = await import("./alerts.ts");
    this.service = await AlertService.open(this.broker(), this.sources, configuration);
  }

  async #apply(): Promise<void> {
    this.broker().system.hasAlerts = this.configuration.alerts !== undefined;
    this.broker().system.areAlertsImplied = this.configuration.alerts?.isImplied === true;
    await this.service?.configure(this.configuration, this.#routedSince);
  }
}
