/**
 * The checksums of Wills and of the filters of subscriptions. Each is the last key of the row's JSON.
 * A row without that key is unchecked.
 */
import type { DatabaseSync } from "node:sqlite";
import type { Fault } from "../../damage/check/faults.ts";
import { textChecksum } from "../../hashes/fnv.ts";

/** SQL can test for these after `defineSessionTests`. */
export const FAILED_WILL: Fault = ["sessions", "will IS NOT NULL AND NOT saguin_will_passes(will)"];
export const FAILED_FILTER: Fault = [
  "saguin_subscriptions",
  "NOT saguin_filter_passes(filter, options)",
];

export function willWithChecksum(will: string): string {
  return withChecksum(will, ofWill(JSON.parse(will)));
}

export function optionsWithChecksum(filter: string, options: string): string {
  return withChecksum(options, textChecksum(filter));
}

export function willPasses(will: unknown): boolean {
  return passes(will, ofWill);
}

export function filterPasses(filter: unknown, options: unknown): boolean {
  return passes(options, () => textChecksum(`${filter}`));
}

export function defineSessionTests(database: DatabaseSync): void {
  const options = { useBigIntArguments: true };
  database.function("saguin_will_passes", options, (will) => Number(willPasses(will)));
  database.function(
    "saguin_filter_passes",
    options,
    (filter, text) => Number(filterPasses(filter, text)),
  );
}

export function nameOfWill(client: unknown): string {
  return `the Will of client ${client}`;
}

export function nameOfSubscription(client: unknown): string {
  return `a subscription of client ${client}`;
}

function ofWill({ topic, payload, properties, headers }: Record<string, unknown>): number {
  return textChecksum(JSON.stringify([topic, payload, properties, headers]));
}

function withChecksum(json: string, checksum: number): string {
  return JSON.stringify({ ...JSON.parse(json), checksum });
}

function passes(json: unknown, checksumOf: (stored: Record<string, unknown>) => number): boolean {
  try {
    const stored = JSON.parse(json as string);
    return stored.checksum === undefined || stored.checksum === checksumOf(stored);
  } catch {
    return false;
  }
}
