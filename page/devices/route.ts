// The answer of the route `devices`.
import { type Feed, feed, type Query, withQuery } from "../state.ts";
import type { Alert } from "../views/alerts.ts";

export interface DeviceValue {
  readonly name: string;
  /** A number is in its unit. */
  readonly value: number | boolean | string;
  readonly unit: string | null;
  /** Only an announced number has these, until it is saved. They turn the payload into `value`. */
  readonly scale?: number;
  readonly offset?: number;
  readonly label?: string;
  /** True for the few values that the device's line shows. */
  readonly main: boolean;
  readonly diagnostic?: true;
  /** True if it reports water, smoke or gas. */
  readonly hazard?: boolean;
  readonly topic: string;
  /** Empty if the payload is the value. */
  readonly field: string;
  readonly at: string;
  /** Only a saved value has these. */
  readonly table?: string;
  readonly column?: string;
  readonly by?: Readonly<Record<string, string | number>>;
  /** The last day in equal steps, oldest first. */
  readonly day?: readonly (number | null)[];
}

export interface Device {
  readonly id: string;
  readonly name: string;
  readonly state: "firing" | "offline" | "silent" | "ok" | "unknown";
  /** It is also set while an alert fires. */
  readonly dead: "offline" | "silent" | null;
  readonly dead_since: string | null;
  readonly hidden: boolean;
  readonly announced: boolean;
  /** False if Keep history would save something. Null if there is nothing to keep, or it is not known. */
  readonly saved: boolean | null;
  readonly low_battery: boolean;
  /** In percent. */
  readonly battery: number | null;
  readonly last_heard: string | null;
  readonly topics: readonly string[];
  readonly alerts: readonly Alert[];
  readonly values: readonly DeviceValue[];
}

export type Narrowing = "firing" | "dead" | "low_battery" | "hidden";

export interface DevicePage {
  readonly rows: readonly Device[];
  /** The devices that are not hidden. */
  readonly total: number;
  readonly matched: number;
  readonly page: number;
  readonly limit: number;
  readonly loading: boolean;
  readonly overflowed: boolean;
  readonly only_channels: boolean;
  /** Why tables could not be read, by their names. The empty name stands for stored messages. */
  readonly unreadable?: Readonly<Record<string, string>>;
  /** These count all devices, whatever the search. */
  readonly counts: Readonly<Record<Narrowing | "reporting" | "hazard", number>>;
}

export function devicesFeed(key: string, query: Query): Feed<DevicePage> {
  return feed(key, withQuery("devices", query));
}

export function deviceAddress(id: string): string {
  return withQuery("#device", { id });
}
