/**
 * Dates the messages that earlier runs of this broker have stamped. A step of the clock corrects only the
 * stored times of its own run, but a board without a real-time clock may restart before NTP answers.
 *
 * The digits of a timestamp below the millisecond name its run. If that run has compared its clock with
 * the peer's, the result holds for its timestamps. Otherwise the next run is taken to continue its clock.
 * After a power cut that dates a message too late, but never later than its arrival.
 */
import { untilItWorks } from "../../platform/async/retry.ts";
import { errorText } from "../../platform/log/log.ts";
import {
  EARLIEST_TRUE_TIME,
  type Nanoseconds,
  systemClock,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import { epochOf } from "../../platform/time/stepping_clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { CLOCK_RUNS } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Context } from "../context.ts";
import { EQUAL_WITHIN_MS } from "./link_clock.ts";

export type ClockRun = NoteOf<typeof CLOCK_RUNS>[number];

/** A bridge of this broker, and how far the clock of its peer is ahead now. */
export interface PeerAhead {
  readonly bridge: string;
  readonly aheadMs: number;
}

const TOPIC = "runs";
const MOST_RUNS = 32;
/** Smaller steps correct a drift, which says nothing about older times. */
const LEAST_SETTING_MS = 60_000;
/** fake-hwclock saves the time every hour, so a clock that starts up to an hour early still continues. */
const LEAST_RESET_MS = 2 * 3_600_000;

/**
 * Returns the ms that bring a timestamp of the run `at` to the clock of the last run.
 * @param at -1 for a run before all of these
 */
export function correctionOf(runs: readonly ClockRun[], at: number, peer?: PeerAhead): number {
  let movedMs = 0;
  // No later step concerns a run whose own clock was set.
  let isSet = at < 0;
  for (let next = Math.max(0, at); next < runs.length; next++) {
    const { steppedMs, firstMs, peers } = runs[next];
    if (next > at) {
      const before = runs[next - 1]?.lastMs ?? EARLIEST_TRUE_TIME;
      // The clock has started anew, so the earlier one is more likely to agree with the peer's.
      if (firstMs < before - LEAST_RESET_MS) return movedMs - (peer?.aheadMs ?? 0);
    }
    const wasSet = Math.abs(steppedMs) >= LEAST_SETTING_MS;
    if (next > at && wasSet && !isSet) movedMs += steppedMs;
    isSet ||= wasSet;
    const measured = peers.find(([bridge]) => bridge === peer?.bridge);
    if (measured && next < runs.length - 1) return movedMs + measured[1] - peer!.aheadMs;
  }
  return movedMs;
}

export class ClockRuns {
  #earlier: readonly ClockRun[] = [];
  /** Set once the earlier runs are read. */
  #notes: NoteStore<ClockRun[]> | undefined;
  /** By bridge, how far its peer is ahead of this broker's clock without its steps. */
  readonly #peers = new Map<string, number>();
  #runs: readonly ClockRun[] = [];
  readonly #firstMs: number;

  /** @param isNeeded false for a broker without bridges, which notes nothing until one fetches from it */
  constructor(
    private readonly provider: Provider,
    private readonly context: Context,
    private isNeeded: boolean,
  ) {
    this.#firstMs = toMilliseconds(context.clock.wall()) - systemClock.steppedMs;
  }

  /** A storage failure is logged, and the next call tries again. */
  readonly start = untilItWorks(() => this.#open(), (error) => this.#failed(error));

  async #open(): Promise<void> {
    const notes = await NoteStore.open(this.provider, CLOCK_RUNS);
    this.#earlier = (await notes.read(TOPIC) ?? []).slice(1 - MOST_RUNS);
    this.#notes = notes;
    this.isNeeded ||= this.#earlier.length > 0;
    this.save();
  }

  /** Returns the ms that bring a stored timestamp to the present clock. */
  correction(stamp: Nanoseconds, peer?: PeerAhead): number {
    if (!this.isNeeded) this.#begin();
    const epoch = epochOf(stamp);
    if (systemClock.hasStamped(stamp) || epoch === epochOf(this.context.clock.wall())) return 0;
    const at = this.#earlier.findLastIndex(({ epochs: [first, last] }) =>
      epoch >= first && epoch <= last
    );
    return correctionOf(this.#runs, at, peer);
  }

  /** Returns how far the peer was ahead when this run last measured it. */
  aheadOf(bridge: string): number | undefined {
    const ms = this.#peers.get(bridge);
    return ms === undefined ? undefined : ms - systemClock.steppedMs;
  }

  measured({ bridge, aheadMs }: PeerAhead): void {
    if (Math.abs(aheadMs - (this.aheadOf(bridge) ?? Infinity)) < EQUAL_WITHIN_MS) return;
    this.#peers.set(bridge, aheadMs + systemClock.steppedMs);
    this.#begin();
  }

  #begin(): void {
    this.isNeeded = true;
    this.save();
  }

  /** Call it after a step of the clock. A failure is logged, and the next change writes the note. */
  save(): void {
    if (this.#notes === undefined || !this.isNeeded) return;
    const now = this.context.clock.wall();
    const lastMs = toMilliseconds(now);
    const { firstEpoch, steppedMs } = systemClock;
    // An unset clock at the peer is no measure, because it will be set.
    const peers = [...this.#peers.keys()]
      .map((bridge): [string, number] => [bridge, this.aheadOf(bridge)!])
      .filter(([, aheadMs]) => lastMs + aheadMs >= EARLIEST_TRUE_TIME);
    const epochs: [number, number] = [Number(firstEpoch), Number(epochOf(now))];
    this.#runs = [...this.#earlier, { epochs, steppedMs, firstMs: this.#firstMs, lastMs, peers }];
    this.#notes.writeWithReserve(TOPIC, this.#runs, now).catch((error) => this.#failed(error));
  }

  #failed(error: unknown): void {
    this.context.log.warn("cannot note the state of the clock for bridges", {
      error: errorText(error),
    });
  }
}
