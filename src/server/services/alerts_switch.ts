import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../broker/broker.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Prepare } from "../reload/reload.ts";
import { AlertService, type AlertSources } from "./alerts.ts";

/** Gives the alerts their configuration, at the start and at a reload. */
export class AlertsSwitch {
  /** Undefined until `join`. */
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
    const broker = this.broker();
    this.service = await AlertService.open(broker, this.sources, this.configuration);
    this.#routedSince = broker.context.clock.monotonic();
    await this.#apply();
  }

  /** This step must run after the step for tables. */
  readonly reload: Prepare = (_now, next) => ({
    apply: () => {
      if (!isDeepStrictEqual(next.ingest?.routes, this.configuration.ingest?.routes)) {
        this.#routedSince = this.broker().context.clock.monotonic();
      }
      this.configuration = next;
    },
    // Only now is a webhook of the same reload open, and it must get the first alerts.
    report: () => void this.#apply().then(() => this.service?.start()),
  });

  async #apply(): Promise<void> {
    this.broker().system.hasAlerts = true;
    this.broker().system.areAlertsImplied = this.configuration.alerts.isImplied === true;
    await this.service?.configure(this.configuration, this.#routedSince);
  }
}
