/** The answer of the route `devices/history`. The page uses this file too. */
import type { SingleChange } from "../../../config/edits/change.ts";

interface NamedDevice {
  readonly id: string;
  readonly name: string;
}

export interface OfferedTable {
  readonly table: string;
  readonly is_new: boolean;
  /** The filters and the columns that it gains. */
  readonly filters: readonly string[];
  readonly columns: readonly string[];
}

/** The devices that lack something for one reason. */
export interface Omission {
  /** A sentence, with the remedy if there is one. */
  readonly reason: string;
  /** `values` names what is lacking, unless that is the whole device. */
  readonly devices: readonly (NamedDevice & { readonly values?: readonly string[] })[];
}

export interface JudgedDevice extends NamedDevice {
  /** Its last value as people read it, and whether that meets the condition. Both are null if unheard. */
  readonly shown: string | null;
  readonly meets: boolean | null;
  /** True if the value is not stored, so that a rule begins with the next one. */
  readonly waits: boolean;
}

export type AlertKind = "dead" | "battery" | "moisture" | "smoke" | "gas" | "carbon_monoxide";

export interface OfferedAlert {
  readonly kind: AlertKind;
  /** What the alerts' messages begin with. */
  readonly title: string;
  /** Says when it fires, such as "a battery is below 10% or says that it is low". */
  readonly when: string;
  /** The devices that the new rules would watch, beginning with those that meet the condition. */
  readonly devices: readonly JudgedDevice[];
  /** Counts the devices that have such a rule already. */
  readonly watched_already: number;
  /** The devices for which no such rule can be written. */
  readonly unwatched: readonly Omission[];
  /** They need the offer's own changes before them. It is empty if there is nothing to add. */
  readonly changes: readonly SingleChange[];
}

export interface HistoryOffer {
  /** Counts the chosen devices, and those of them for which `changes` saves something. */
  readonly chosen: number;
  readonly unsaved: number;
  readonly tables: readonly OfferedTable[];
  /** The estimated growth of the database, once rows and rollups have reached their retention. */
  readonly bytes: number;
  readonly row_days: number;
  readonly rollup_days: number;
  /** A crash loses the QoS 0 readings of up to this time. */
  readonly wait_seconds: number;
  /** The main values that get no history, or no unit. */
  readonly left_out: readonly Omission[];
  readonly changes: readonly SingleChange[];
  readonly alerts: readonly OfferedAlert[];
  /** Says why the changes cannot be saved, if that is known. */
  readonly refusal: string | null;
}
