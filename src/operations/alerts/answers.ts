/** The answers about alert rules and their receivers. The page uses this file too. */
import type { FieldFacts } from "../topics/device_fields.ts";
import type { PayloadValue } from "../topics/values.ts";

export interface PreviewField extends FieldFacts {
  /** True if its values suggest that several devices share one alert. */
  readonly splits: boolean;
  /** True for a key of the payloads that a rule cannot use. It is listed only if it splits. */
  readonly lacks_column: boolean;
}

export interface PreviewDevice {
  readonly topic: string;
  readonly by?: string;
  readonly value: PayloadValue | null;
  /** Null for a listed device that a rule on silence has never heard. */
  readonly received_at: string | null;
  /** Null if the rule has no condition yet. */
  readonly meets: boolean | null;
  readonly dismissed: boolean;
}

/** A value of the rule's `by`, with its last reading. */
export interface DeviceChoice extends Pick<PreviewDevice, "value" | "received_at"> {
  readonly by: string;
}

export interface RulePreview {
  /** The first of `total`, beginning with those that meet the condition. */
  readonly devices: readonly PreviewDevice[];
  readonly total: number;
  readonly meeting: number;
  /** True if the table has rows of the rule's topics. Otherwise last messages may stand for them. */
  readonly has_rows: boolean;
  /** False if the saved rule would read more rows, and may find further devices. */
  readonly complete: boolean;
  /** With `by`, what `devices` could list, beginning with those that are heard most often. */
  readonly choices?: readonly DeviceChoice[];
  /** With `devices`, those of which no reading was found. */
  readonly unheard?: readonly string[];
  readonly values: readonly string[];
  readonly fields: readonly PreviewField[];
  readonly took_ms: number;
}

export interface RuleStatus {
  readonly name: string;
  /** Null until the rule has read its table. */
  readonly devices: number | null;
  readonly firing: number;
  /** How many of those are muted, if any is. */
  readonly muted?: number;
  readonly last_reading: string | null;
  /** The devices that the rule lists, once it has read its table. */
  readonly listed?: readonly { readonly by: string; readonly last_reading: string | null }[];
  readonly is_received: boolean;
  /** The keys of the rule as they are written, if they were asked for. */
  readonly keys?: object;
}

export interface AlertReceiver {
  readonly kind: "webhook" | "bridge" | "subscriber";
  /** Null for an operator who may not read the list of such receivers. */
  readonly name: string | null;
  readonly connected: boolean;
  /** What has become of the last test. A subscriber has none. */
  readonly test?: {
    readonly outcome: "waiting" | "taken" | "sent" | "dropped" | "unmatched";
    readonly reason?: string;
  };
}

/** What the lines for a phone need. */
export interface PhoneOffer {
  /** Null if the caller may not see it, or if storage cannot be read. */
  readonly topic: string | null;
  /** A name that no bridge has. */
  readonly free_name: string;
  /** The webhook that already posts to ntfy, and whether to the public server. */
  readonly configured?: { readonly name: string | null; readonly is_public: boolean };
  /** False while storage fails to keep the broker's own topic. */
  readonly is_stored?: boolean;
}

export interface AlertsStatus {
  readonly enabled: boolean;
  /** The setting `alerts.broker`. */
  readonly broker: boolean;
  readonly rules: readonly RuleStatus[];
  /** The first of `receivers_total`. */
  readonly receivers: readonly AlertReceiver[];
  readonly receivers_total: number;
  /** True if webhooks or bridges take the alerts of every rule. A subscriber may be just a viewer. */
  readonly is_forwarded: boolean;
  readonly phone?: PhoneOffer;
  readonly tested_at: string | null;
  readonly took_ms: number;
}
