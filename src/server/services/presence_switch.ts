import type { Broker } from "../../broker/broker.ts";
import { eraseValues } from "../../broker/channels/erasing.ts";
import type { BoundAddress } from "../../broker/presence/connections.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Listener } from "../../listeners/listener.ts";
import { failureOfWrite } from "../../storage/contract.ts";
import { PRESENCE_STATES } from "../../topics/filter.ts";
import type { AmqpService } from "./amqp.ts";
import type { PresenceService } from "./presence.ts";
import type { Prepare } from "../reload/reload.ts";

/** Switches presence on and off, at the start and by a reload. It loads presence on first use. */
export class PresenceSwitch {
  /** Undefined until presence has been on. */
  service: PresenceService | undefined;

  constructor(
    private readonly broker: () => Broker,
    private readonly mqtt: readonly Listener[],
    private readonly amqp: AmqpService | undefined,
  ) {}

  /**
   * Corrects the states that the last run has left. Call it after the sessions are restored, so
   * that they get the events, and before the first client is served.
   * @throws StorageFailure if the stored states cannot be read
   */
  async start(configuration: Configuration): Promise<void> {
    await this.#open(configuration);
    this.#apply(configuration);
    await (this.service?.presence.writer.quiet() ?? this.#removeStates());
  }

  readonly reload: Prepare = (_now, next) => {
    const wasOn = this.broker().presence !== undefined;
    return {
      open: () => this.#open(next),
      apply: () => this.#apply(next),
      report: (log) => {
        const enabled = this.broker().presence !== undefined;
        if (enabled !== wasOn) log.info("a reload switched presence", { enabled });
      },
    };
  };

  /** Reports all clients as disconnected. Call it before tables and bridges stop. */
  async stop(): Promise<void> {
    this.broker().presence = undefined;
    await this.service?.presence.stop();
  }

  async #open(configuration: Configuration): Promise<void> {
    const { presence: settings } = configuration;
    if (!settings?.enabled || this.service !== undefined) return;
    const bound: BoundAddress = (protocol, listener) =>
      (protocol === "mqtt" ? this.mqtt : this.amqp!.sockets)
        .find(({ configuration }) => configuration.name === listener)!.address;
    const { PresenceService } = await import("./presence.ts");
    this.service = await PresenceService.open(this.broker(), configuration, settings, bound);
  }

  #apply({ presence: settings, retained }: Configuration): void {
    const broker = this.broker();
    broker.system.hasPresence = settings !== undefined;
    const presence = this.service?.presence;
    if (presence === undefined) return;
    if (settings?.enabled) {
      presence.configure(settings, retained.retentionPeriodMs);
      if (broker.presence !== undefined) return;
      presence.switchOn(broker.sessions.values(), this.amqp?.connections ?? []);
    } else presence.switchOff();
    broker.presence = settings?.enabled ? presence : undefined;
  }

  /** Without presence, nothing keeps the retained states true. The notes stay for its return. */
  async #removeStates(): Promise<void> {
    const { retained, context: { log } } = this.broker();
    if (retained.size() === 0) return;
    const failure = await failureOfWrite(eraseValues(retained, `${PRESENCE_STATES}#`));
    if (failure === undefined) return;
    log.error("cannot remove the presence states of an earlier run", { error: failure.message });
  }
}
