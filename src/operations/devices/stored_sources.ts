/** Reads the devices of all tables in the background, for as long as somebody asks for them. */
import { isDeepStrictEqual } from "node:util";
import type { Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { layoutOf, TableDevices } from "./table_devices.ts";

/** One request lets recent rows be read for this long. */
const LONGEST_READING_MS = 1_500;

/** A scan that takes longer than `fromMs` is followed by a rest of a multiple of its time. */
const REST = { fromMs: 100, factor: 5 };

const QUERIES_AT_ONCE = 2;

export class StoredSources {
  tables: readonly TableDevices[] = [];
  /** Why a table could not be read since the last scan, by its name. */
  readonly failures = new Map<string, string>();
  #ingest: Ingest | undefined;
  #scanning: Promise<void> | undefined;
  #reading: Promise<unknown> | undefined;
  #restUntil = 0;

  constructor(private readonly clock: Clock) {}

  /** Follows a change of the configuration. */
  configure(ingest: Ingest | undefined, settings: Settings): void {
    const before = this.tables;
    this.tables = ingest?.store.tables.map((table, place) => {
      const layout = layoutOf(table, settings);
      const isSame = ingest.store === this.#ingest?.store &&
        isDeepStrictEqual(before[place]?.layout, layout);
      return isSame ? before[place] : new TableDevices(ingest.store, place, layout, this.clock);
    }) ?? [];
    this.#ingest = ingest;
  }

  isLoading({ isScanned, devices, layout }: TableDevices): boolean {
    return !this.failures.has(layout.table) &&
      (!isScanned || devices.values().some(({ readId }) => readId === undefined));
  }

  /** Reads each device's last row, unless that has only just been done. */
  async scan(): Promise<void> {
    const isNew = this.tables.some(({ isScanned }) => !isScanned);
    if (!isNew && this.clock.monotonic() < this.#restUntil) return;
    await (this.#scanning ??= this.#scan().finally(() => this.#scanning = undefined));
  }

  async #scan(): Promise<void> {
    const began = this.clock.monotonic();
    // Rows that wait for `qos0_commit_interval` go on waiting, or an open page would wear an SD card.
    for (const table of this.tables) {
      await this.#noting(table, async () => {
        await table.scan();
        this.failures.delete(table.layout.table);
      });
    }
    const tookMs = this.clock.monotonic() - began;
    this.#restUntil = tookMs > REST.fromMs ? began + REST.factor * tookMs : 0;
  }

  /** Counts the devices whose last rows do not say enough. */
  get unread(): number {
    return this.tables.reduce((sum, table) => sum + table.unread().length, 0);
  }

  /** Reads the recent rows of those devices, or of as many as there is time for. */
  async readRecent(): Promise<void> {
    await (this.#reading ??= this.#readRecent().finally(() => this.#reading = undefined));
  }

  /** Those that were never read come first, and of those the ones that may be dead. */
  #readRecent(): Promise<unknown> {
    const until = this.clock.monotonic() + LONGEST_READING_MS;
    const due = this.tables.flatMap((table) => table.unread().map((device) => ({ table, device })))
      .sort(({ device: a }, { device: b }) =>
        (a.readId ?? -1) - (b.readId ?? -1) || a.atMs - b.atMs
      )
      .values();
    return Promise.all(Array.from({ length: QUERIES_AT_ONCE }, async () => {
      for (const { table, device } of due) {
        if (this.clock.monotonic() > until) return;
        if (this.failures.has(table.layout.table)) continue;
        await this.#noting(table, () => table.readRecent(device));
      }
    }));
  }

  /** One table that cannot be read must not hide the devices of the others. */
  #noting({ layout }: TableDevices, work: () => Promise<void>): Promise<void> {
    return work().catch((error) => void this.failures.set(layout.table, errorText(error)));
  }
}
