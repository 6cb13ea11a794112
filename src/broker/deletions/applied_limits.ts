import type { BridgeRule } from "../../config/resolve/bridges.ts";
import type { Configuration, IngestTableConfiguration } from "../../config/configuration.ts";
import { YIELD_AFTER_MS, type YieldLimits } from "../../config/unwritten_period.ts";

export type LimitName =
  | "retentionPeriodMs"
  | "retentionBytes"
  | "deletionRetentionPeriodMs"
  | keyof YieldLimits;

/** Undefined stands for no limit. */
export type RetentionLimits = { readonly [name in LimitName]?: number | undefined };

export const RETAINED_SUBJECT = "retained";

export function subjectOf(kind: "channel" | "table" | "rollup" | "buffer", name: string): string {
  return `${kind}:${name}`;
}

type RuleBuffer = NonNullable<BridgeRule["keep"]>;

/** Rules with the same filter share a buffer, and each of them trims it. */
export function bufferLimits(rules: readonly RuleBuffer[]): RetentionLimits {
  return {
    yieldAfterMs: rules.some(({ written }) => written) ? undefined : YIELD_AFTER_MS,
    retentionBytes: Math.min(...rules.map(({ bytes }) => bytes)),
  };
}

/** The limits by which retention deletes. While a deletion waits, they are wider than the file's. */
export class AppliedLimits {
  /** The owners of the open buffers of bridges, by store. Each deletes what is older than a period. */
  readonly bufferTrims = new Map<string, (periodMs: number, below: number) => Promise<void>>();
  /** The Unix time in ms before which the data of a subject may have yielded its room. */
  readonly yieldedBefore = new Map<string, number>();
  readonly #bySubject = new Map<string, RetentionLimits>();

  /** A limit that has no property in `limits` stays as it is configured. */
  set(subject: string, limits: RetentionLimits): void {
    this.#bySubject.set(subject, limits);
  }

  of(subject: string): RetentionLimits {
    return this.#bySubject.get(subject) ?? {};
  }

  /** Replaces the limits of the channels and of retained messages. */
  inCore(configuration: Configuration): Configuration {
    const { channels, retained } = configuration;
    return {
      ...configuration,
      channels: channels.map((each) => this.#over(each, subjectOf("channel", each.name))),
      retained: this.#over(retained, RETAINED_SUBJECT),
    };
  }

  inTable(table: IngestTableConfiguration): IngestTableConfiguration {
    const rollups = table.rollups?.map((each) => this.#over(each, subjectOf("rollup", each.name)));
    return { ...this.#over(table, subjectOf("table", table.name)), ...rollups && { rollups } };
  }

  inBuffer(keep: RuleBuffer): RetentionLimits {
    return this.#over(bufferLimits([keep]), subjectOf("buffer", keep.store));
  }

  #over<T>(configured: T, subject: string): T {
    return { ...configured, ...this.#bySubject.get(subject) };
  }
}
