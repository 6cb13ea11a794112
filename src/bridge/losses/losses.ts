/**
 * The acknowledged records that a bridge or webhook will never send, as a problem that outlasts restarts
 * and reloads. The counters of `unsent` are kept apart, since they also have what is dropped on purpose.
 */
import type { Context } from "../../broker/context.ts";
import { Serial } from "../../platform/async/serial.ts";
import { errorText } from "../../platform/log/log.ts";
import { type Problem, warning } from "../../platform/problem.ts";
import { ageOf, fromMilliseconds, isUndated, toMilliseconds } from "../../platform/time/clock.ts";
import type { Provider } from "../../storage/contract.ts";
import type { OffsetRanges } from "../../storage/logs/offset_ranges.ts";
import { BRIDGE_LOSSES } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import { ALERTS, intersects, isSystem } from "../../topics/filter.ts";
import { LOSS_LASTS_MS, type LossCause, LossTally } from "./tally.ts";

/** The first loss is stored at once. Further ones wait for a position, or this long, to spare the disk. */
const SAVE_EVERY_MS = 10_000;
/** A kill may have come before the alert, so even an old loss lasts this many ticks after a start. */
const TICKS_AFTER_START = 10;
const MOST_STORED_RANGES = 32;

export class BridgeLosses {
  readonly #writes = new Serial();
  #tally: LossTally | undefined;
  #settled = new Map<string, OffsetRanges>();
  #notes: NoteStore<NoteOf<typeof BRIDGE_LOSSES>> | undefined;
  #ticks = 0;
  #hasChanged = false;
  #isFailing = false;
  #savedAt = -Infinity;

  constructor(private readonly name: string, private readonly context: Context) {}

  get #topic(): string {
    return `${encodeURIComponent(this.name)}/losses/recent`;
  }

  /** @throws StorageFailure */
  async load(provider: Provider): Promise<void> {
    if (this.#notes !== undefined) return;
    const notes = new NoteStore(provider, BRIDGE_LOSSES);
    const found = await notes.find(this.#topic);
    this.#notes = notes;
    if (found?.note === undefined) return;
    const { note: { causes, settled }, timestamp } = found;
    const { clock } = this.context;
    this.#settled = new Map(settled);
    if (Object.keys(causes).length === 0) return;
    // The age of a loss from before the clock was set is unknown, so its hour begins now.
    this.#hasChanged = isUndated(timestamp, clock.wall());
    const ageMs = this.#hasChanged ? 0 : toMilliseconds(ageOf(timestamp, clock.wall()));
    this.#tally = new LossTally(clock.monotonic() - ageMs, causes);
  }

  /** @param topics the local topic of the records, or else their rule's filter */
  add(cause: LossCause, topics: string, records = 1, atMost = false): void {
    // An alert about lost alerts would push the next one out of their buffer.
    if (records <= 0 || isSystem(topics) && intersects(topics, `${ALERTS}#`)) return;
    const now = this.context.clock.monotonic();
    const isFirst = this.#tally?.causes[cause] === undefined;
    (this.#tally ??= new LossTally(now)).add(cause, records, atMost, now);
    this.#hasChanged = true;
    if (isFirst) void this.save();
  }

  /** Returns the offsets of a rule's log that are no loss, because they were counted or sent before. */
  settledIn(log: string): OffsetRanges {
    return this.#settled.get(log) ?? [];
  }

  settle(log: string, offsets: OffsetRanges): void {
    if (offsets.length === 0) this.#settled.delete(log);
    else this.#settled.set(log, offsets);
    this.#hasChanged = true;
  }

  /** Call it every second. */
  tick(): void {
    const now = this.context.clock.monotonic();
    const isOver = this.#tally !== undefined && now - this.#tally.lastAt >= LOSS_LASTS_MS;
    if (++this.#ticks > TICKS_AFTER_START && isOver) {
      this.#tally = undefined;
      this.#hasChanged = true;
    }
    if (now - this.#savedAt >= SAVE_EVERY_MS && this.#writes.idle) void this.save();
  }

  /** After a kill, only the note shows the losses that a stored position has passed. */
  saveWithPosition(): void {
    if (this.#hasChanged && !this.#isFailing) void this.save();
  }

  /** A failure is logged, and `tick` tries again. */
  save(): Promise<void> {
    return this.#writes.run(() => this.#write());
  }

  async #write(): Promise<void> {
    if (!this.#hasChanged || this.#notes === undefined) return;
    const { clock, log } = this.context;
    const now = this.#savedAt = clock.monotonic();
    const { causes = {}, lastAt = now } = this.#tally ?? {};
    const settled = [...this.#settled]
      .map(([key, offsets]) => [key, offsets.slice(0, MOST_STORED_RANGES)] as const);
    const at = clock.wall() - fromMilliseconds(Math.round(now - lastAt));
    this.#hasChanged = false;
    try {
      await this.#notes.writeWithReserve(this.#topic, { causes, settled }, at > 0n ? at : 0n);
      this.#isFailing = false;
    } catch (error) {
      const fields = { bridge: this.name, error: errorText(error) };
      if (!this.#isFailing) log.warn("a bridge cannot store the count of its lost records", fields);
      this.#isFailing = this.#hasChanged = true;
    }
  }

  *problems(): Iterable<Problem> {
    const tally = this.#tally;
    if (tally === undefined) return;
    const says = (words: string) =>
      `Bridge ${this.name} has lost acknowledged records before it could send them. So far: ${words}`;
    const text = says(tally.announce(this.context.clock.monotonic()));
    yield {
      ...warning("bridge_loss", this.name, says(tally.words)),
      alert: { atOnce: true, text },
    };
  }
}
