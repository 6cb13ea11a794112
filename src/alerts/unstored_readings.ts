import type { AlertRule } from "../config/resolve/alerts.ts";
import type { UnstoredRow } from "../ingest/copies.ts";
import { crc32c } from "../storage/hashes/crc32c.ts";
import { deviceKey, type DeviceName, type WatchedRow } from "./readings.ts";
import { type LastReadings, storedRow } from "./stored_rows.ts";

const encoder = new TextEncoder();

export function watchedRowOf(row: UnstoredRow): WatchedRow {
  return storedRow(row.topic, row.receivedAt, row.messageId, row.doc, { isWill: row.isWill });
}

/** Lets a new rule, and its preview, judge messages without rows as if they were the table's last rows. */
export class UnstoredReadings {
  readonly #last: LastReadings = new Map();

  constructor(
    private readonly rule: AlertRule,
    private readonly isWanted: (device: DeviceName) => boolean = () => true,
  ) {}

  get size(): number {
    return this.#last.size;
  }

  add(row: UnstoredRow): void {
    const reading = watchedRowOf(row).readingFor(this.rule);
    if (reading === undefined || !this.isWanted(reading)) return;
    const { condition, value } = this.rule;
    // Only a rule on silence without a value finds a device by its stored Will.
    if (condition.kind === "silence" && reading.role === "will" && value) return;
    const key = deviceKey(reading);
    const rows = [reading, ...this.#last.get(key)?.rows ?? []];
    this.#last.set(key, { ...reading, checksum: crc32c(encoder.encode(row.doc)), rows });
  }

  /** Changes and returns `stored`, which may have got the same rows or newer ones meanwhile. */
  laidOver(stored: LastReadings): LastReadings {
    for (const [key, reading] of this.#last) {
      const older = stored.get(key);
      const isPassedOver = this.rule.condition.kind === "silence" && reading.role === "will";
      if (older && (isPassedOver || older.receivedAt >= reading.receivedAt)) continue;
      stored.set(key, { ...reading, rows: [...reading.rows!, ...older?.rows ?? []] });
    }
    return stored;
  }
}
