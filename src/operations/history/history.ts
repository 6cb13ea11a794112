/**
 * Keeps one sample of the broker's statistics per minute for the last 24 hours, for the charts of
 * the web page. Every 15 minutes the new samples are stored together as one small chunk. A day
 * therefore costs 96 writes, and a crash loses at most 15 minutes.
 */
import type { Context } from "../../broker/context.ts";
import { adjustForClockStep, type Nanoseconds, toMilliseconds } from "../../platform/time/clock.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Timer } from "../../platform/time/timers.ts";
import type { Provider } from "../../storage/contract.ts";
import { storeRows } from "../../storage/notes/rows.ts";
import { METRIC_HISTORY } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";

const STEP_MS = 60_000;
const DAY_MS = 86_400_000;
const SAMPLES_A_WRITE = 15;

/**
 * An age limit alone is not enough. Every shutdown adds a chunk, and chunks may never expire if the
 * clock is wrong.
 */
const MOST_PIECES = 400;

/**
 * The series are limited, because each consumer group has one and clients can create any number of
 * groups.
 */
const MOST_SERIES = 80;

export interface HistorySample {
  /** Monotonic, in milliseconds. */
  readonly takenAt: number;
  readonly counters: Readonly<Record<string, number>>;
  readonly gauges: Readonly<Record<string, number>>;
}

interface Sample {
  readonly takenAt: number;
  readonly values: Readonly<Record<string, number>>;
}

/**
 * Sample times are relative to one timestamp. If the system clock jumps, only that timestamp needs
 * to be corrected.
 */
interface Columns {
  readonly agesMs: readonly number[];
  readonly series: Readonly<Record<string, readonly (number | null)[]>>;
}

interface HistoryChunk extends Columns {
  readonly stamp: Nanoseconds;
  stored?: { readonly topic: string; readonly offset: number };
}

export class History {
  #pieces: HistoryChunk[] = [];
  #unwritten: Sample[] = [];
  #before: HistorySample | undefined;
  #timer: Timer | undefined;
  #stopped = false;
  #loaded: Promise<void> | undefined;

  constructor(
    private readonly context: Pick<Context, "clock" | "timers" | "log" | "ids">,
    private readonly provider: Provider,
    private readonly read: () => Promise<HistorySample>,
  ) {}

  get #store() {
    return new NoteStore<Columns>(this.provider, METRIC_HISTORY);
  }

  start(): void {
    void this.#tick();
  }

  /**
   * Takes a last sample and passes the unsaved ones to storage, which writes them before it closes.
   */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#unwritten.push(this.#sample(await this.read()));
    this.#write().catch((error) => this.#failed(error));
  }

  async #tick(): Promise<void> {
    this.#timer = this.context.timers.after(STEP_MS, () => void this.#tick());
    try {
      const reading = await this.read();
      if (this.#stopped) return;
      this.#unwritten.push(this.#sample(reading));
      this.#before = reading;
      await this.#load();
      await this.#prune();
    } catch (error) {
      // During shutdown the provider may close in the middle of a read, which is not an error.
      if (!this.#stopped) this.#failed(error);
    }
    if (this.#unwritten.length >= SAMPLES_A_WRITE) {
      await this.#write().catch((error) => this.#failed(error));
    }
  }

  #failed(error: unknown): void {
    this.context.log.warn("cannot keep the history of the page", {
      provider: this.provider.name,
      error: errorText(error),
    });
  }

  #sample({ takenAt, counters, gauges }: HistorySample): Sample {
    const values = { ...gauges };
    const before = this.#before ?? { takenAt, counters };
    for (const [name, count] of Object.entries(counters)) {
      const rate = 1_000 * (count - before.counters[name]) /
        Math.max(1_000, takenAt - before.takenAt);
      values[name] = Number(rate.toPrecision(4));
    }
    return { takenAt, values };
  }

  #piece(samples: readonly Sample[]): HistoryChunk {
    const { clock } = this.context;
    const names = new Set(samples.flatMap(({ values }) => Object.keys(values)));
    return {
      stamp: clock.wall(),
      agesMs: samples.map(({ takenAt }) => Math.round(clock.monotonic() - takenAt)),
      series: Object.fromEntries(
        names.values().map((name) => [name, samples.map(({ values }) => values[name] ?? null)]),
      ),
    };
  }

  async #write(): Promise<void> {
    const piece = this.#piece(this.#unwritten.splice(0));
    this.#pieces.push(piece);
    const topic = `history/${this.context.ids.messageId()}`;
    const { stamp, ...columns } = piece;
    const row = this.#store.row(topic, columns, stamp);
    await storeRows(this.provider, [row]);
    piece.stored = { topic, offset: row.offset };
  }

  /** After a failure the next sample tries again. Until then, the charts begin at the start. */
  #load(): Promise<void> {
    return this.#loaded ??= this.#readPieces().then(
      (pieces) => void this.#pieces.unshift(...pieces),
      (error) => {
        this.#loaded = undefined;
        if (!this.#stopped) this.#failed(error);
      },
    );
  }

  async #readPieces(): Promise<HistoryChunk[]> {
    const pieces: Required<HistoryChunk>[] = [];
    for await (const { topic, offset, timestamp, note } of this.#store.sound("history/+", 32)) {
      const { agesMs, series } = note;
      pieces.push({ agesMs, series, stamp: timestamp, stored: { topic, offset } });
    }
    // A read that is repeated also finds what this run has written meanwhile.
    const known = new Set(this.#pieces.map(({ stored }) => stored?.topic));
    return pieces.filter(({ stored }) => !known.has(stored.topic)).sort((a, b) =>
      a.stored.offset - b.stored.offset
    );
  }

  async #prune(): Promise<void> {
    const from = toMilliseconds(this.context.clock.wall()) - DAY_MS;
    const { old = [], kept = [] } = Object.groupBy(
      this.#pieces,
      (piece, i) => endOf(piece) < from || i < this.#pieces.length - MOST_PIECES ? "old" : "kept",
    );
    this.#pieces = kept;
    if (old.length > 0 && !this.#stopped) {
      await this.#store.remove(old.flatMap(({ stored }) => stored ?? []));
    }
  }

  /** The times are Unix milliseconds, ascending. A missing value is null. */
  async body(hours: number, wanted: (series: string) => boolean) {
    const present = this.#sample(await this.read());
    const pieces = [...this.#pieces, this.#piece([...this.#unwritten, present])];
    const now = endOf(pieces.at(-1)!);
    const points = pieces
      .flatMap((piece) => piece.agesMs.map((age, i) => ({ at: endOf(piece) - age, piece, i })))
      .filter(({ at }) => at <= now && at >= now - hours * 3_600_000)
      .sort((a, b) => a.at - b.at);
    const names = new Set(
      pieces.toReversed().flatMap(({ series }) => Object.keys(series).filter(wanted)),
    );
    return {
      step_ms: STEP_MS,
      times: points.map(({ at }) => at),
      series: Object.fromEntries(
        names.values().take(MOST_SERIES).map((
          name,
        ) => [name, points.map(({ piece, i }) => piece.series[name]?.[i] ?? null)]),
      ),
    };
  }
}

function endOf({ stamp }: HistoryChunk): number {
  return toMilliseconds(adjustForClockStep(stamp));
}
