import { type BridgeRule, DEFAULT_KEEP_MS } from "../../config/resolve/bridges.ts";
import type { Configuration, IngestTableConfiguration } from "../../config/configuration.ts";

export type LimitName = "retentionPeriodMs" | "retentionBytes" | "deletionRetentionPeriodMs";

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
    retentionPeriodMs: rules.every(({ written }) => written) ? undefined : DEFAULT_KEEP_MS,
    retentionBytes: Math.min(...rules.map(({ bytes }) => bytes)),
  };
}

/** The limits by which retention deletes. While a deletion waits, they are wider than the file's. */
export class AppliedLimits {
  readonly #bySubject = new Map<string, RetentionLimits>();

  /** A limit that has no property in `limits` stays as it is configured. */
  set(subject: string, limits: RetentionLimits): void {
    this.#bySubject.set(subject, limits);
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
