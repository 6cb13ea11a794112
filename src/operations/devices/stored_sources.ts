/** Reads the devices of all tables in the background, for as long as somebody asks for them. */
import { isDeepStrictEqual } from "node:util";
import type { Settings } from "../../config/settings.ts";
import type { Ingest } from "../../ingest/ingest.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Clock } from "../../platform/time/clock.ts";
import { layoutOf, TableDevices } from "./table_devices.ts";

/** After this time of reading recent rows, the last rows of all devices are read again. */
const LONGEST_ROUND_MS = 1_500;

/** A round that takes longer than this is followed by a rest of twice its time. */
const QUICK_ROUND_MS = 200;

const QUERIES_AT_ONCE = 4;

export class StoredSources {
  tables: readonly TableDevices[] = [];
  /** Why a table could not be read in the last round, by its name. */
  readonly failures = new Map<string, string>();
  /** These settle when the current round has read the last rows, and when it has ended. */
  scanned: Promise<void> = Promise.resolve();
  round: Promise<void> | undefined;
  #ingest: Ingest | undefined;
  #restUntil = 0;

  constructor(private readonly clock: Clock) {}

  /** Begins a round, unless one is under way or has only just ended. */
  refresh(ingest: Ingest | undefined, settings: Settings): void {
    const { clock } = this;
    const before = this.tables;
    this.tables = ingest?.store.tables.map((table, place) => {
      const layout = layoutOf(table, settings);
      const isSame = ingest.store === this.#ingest?.store &&
        isDeepStrictEqual(before[place]?.layout, layout);
      return isSame ? before[place] : new TableDevices(ingest.store, place, layout, clock);
    }) ?? [];
    this.#ingest = ingest;
    const isNew = this.tables.some(({ isScanned }) => !isScanned);
    if (ingest === undefined || this.round || !isNew && clock.monotonic() < this.#restUntil) return;
    const began = clock.monotonic();
    const { tables } = this;
    this.scanned = this.#scan(ingest, tables);
    this.round = this.scanned.then(() => this.#readRecent(tables)).finally(() => {
      const tookMs = clock.monotonic() - began;
      const rests = tookMs > QUICK_ROUND_MS && !tables.some((table) => this.isLoading(table));
      this.#restUntil = rests ? clock.monotonic() + 2 * tookMs : 0;
      this.round = undefined;
    });
  }

  isLoading({ isScanned, devices, layout }: TableDevices): boolean {
    return !this.failures.has(layout.table) &&
      (!isScanned || devices.values().some(({ readId }) => readId === undefined));
  }

  async #scan(ingest: Ingest, tables: readonly TableDevices[]): Promise<void> {
    for (const [place, table] of tables.entries()) {
      await this.#noting(table, async () => {
        await ingest.waiting.commit(place);
        await table.scan();
        this.failures.delete(table.layout.table);
      });
    }
  }

  /** Those that were never read come first, and of those the ones that may be dead. */
  async #readRecent(tables: readonly TableDevices[]): Promise<void> {
    const until = this.clock.monotonic() + LONGEST_ROUND_MS;
    const due = tables.flatMap((table) => table.unread().map((device) => ({ table, device })))
      .sort(({ device: a }, { device: b }) =>
        (a.readId ?? -1) - (b.readId ?? -1) || a.atMs - b.atMs
      )
      .values();
    await Promise.all(Array.from({ length: QUERIES_AT_ONCE }, async () => {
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
