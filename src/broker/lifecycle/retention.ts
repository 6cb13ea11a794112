import { isDeepStrictEqual } from "node:util";
import type { Configuration } from "../../config/configuration.ts";
import { withoutStep } from "../../platform/time/clock.ts";
import type { Offset } from "../../storage/record.ts";
import { AppliedLimits } from "../deletions/applied_limits.ts";
import type { ClaimedRetained } from "../publishing/claimed_retained.ts";
import { Sweeps, type SweptParts } from "./sweeps.ts";

/** Makes the channels and the sweeps go by the applied limits. */
export class Retention {
  readonly limits = new AppliedLimits();
  /** The configuration with the limits that the sweeps go by. */
  #swept: Configuration;
  #sweeps: Sweeps;
  #isSweeping = false;
  /** Settles when the first sweep with the limits of the last `apply` is over. */
  firstSweep: Promise<void> = Promise.resolve();

  constructor(
    private readonly deps: SweptParts,
    private readonly claimed: ClaimedRetained,
    configuration: Configuration,
  ) {
    this.#swept = configuration;
    this.#sweeps = new Sweeps(deps, configuration);
  }

  /** Call it whenever the configuration or `limits` have changed. */
  apply(configuration: Configuration): void {
    const { channels, retained } = this.#swept;
    const before = new Map(channels.map((settings) => [settings.name, settings]));
    const next = this.#swept = this.limits.inCore(configuration);
    const changed = next.channels.filter((each) => !isDeepStrictEqual(before.get(each.name), each));
    if (changed.length === 0 && next.retained.retentionPeriodMs === retained.retentionPeriodMs) {
      return;
    }
    for (const settings of changed) {
      const channel = this.deps.routes.channel(settings.name);
      if (channel?.kind === "append" && settings.type === "append") channel.setPolicy(settings);
      if (channel?.kind === "latest" && settings.type === "latest") {
        channel.policy = settings;
        this.claimed.retentionChanged(channel);
      }
    }
    this.#sweeps.stop();
    this.#sweeps = new Sweeps(this.deps, next, this.#isSweeping ? this.#sweeps : undefined);
    if (this.#isSweeping) this.firstSweep = this.#sweeps.start();
  }

  start(): Promise<void> {
    this.#isSweeping = true;
    return this.#sweeps.start();
  }

  sweepNow(): void {
    void withoutStep(this.deps.context.clock, () => this.#sweeps.ageSweep());
  }

  trimOnce(channel: string, periodMs: number, below: Offset): Promise<void> {
    return this.#sweeps.trimOnce(channel, periodMs, below);
  }

  stop(): void {
    this.#isSweeping = false;
    this.#sweeps.stop();
  }
}
