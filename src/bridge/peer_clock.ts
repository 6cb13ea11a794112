/** Measures how far the clock of a saguin peer is ahead, so that bridged messages keep their true times. */
import type { ClockRuns } from "../broker/peers/clock_runs.ts";
import { EQUAL_WITHIN_MS, type GivenTime, LinkClock } from "../broker/peers/link_clock.ts";
import { shiftOf } from "../broker/peers/origin_times.ts";
import { type Clock, toMilliseconds } from "../platform/time/clock.ts";
import type { BorrowedMessage } from "../storage/record.ts";

/** A clock that nobody sets drifts by a few seconds a day. */
const MEASURE_EVERY_MS = 600_000;
/** The rest of a slow answer to a CONNECT is taken for the login, which comes before the peer's reading. */
const LONGEST_WAY_MS = 250;

/** The peer's clock on one connection. */
export class PeerClock {
  readonly #link = new LinkClock();
  /** The sum of the peer's steps since the CONNACK, as far as it is known. */
  #steppedMs = 0;
  #measuredAt: number;
  #isUsed = false;

  /** @param tookMs the time from the CONNECT to the CONNACK, which has just brought `greeting` */
  constructor(
    private readonly bridge: string,
    private readonly runs: ClockRuns,
    private readonly clock: Clock,
    private readonly greeting: GivenTime,
    tookMs: number,
  ) {
    this.#measuredAt = clock.monotonic();
    const leastMs = greeting.now - toMilliseconds(clock.wall());
    // A new estimate on each connection would change the order of the rows.
    const known = [runs.aheadOf(bridge) ?? 0, 0].find((ms) => isWithin(ms, leastMs, tookMs));
    this.#take(known ?? leastMs + Math.min(tookMs / 2, LONGEST_WAY_MS));
  }

  /** How far the peer's clock is ahead of this broker's. */
  get aheadMs(): number {
    return this.#link.aheadMs + this.#steppedMs;
  }

  /** Returns true at intervals while messages cross the link. The caller then asks the peer anything. */
  wantsReading(): boolean {
    const now = this.clock.monotonic();
    if (!this.#isUsed || now - this.#measuredAt < MEASURE_EVERY_MS) return false;
    this.#isUsed = false;
    this.#measuredAt = now;
    return true;
  }

  /** Takes the reading in an answer that has just come, `tookMs` after its query. */
  read({ now, steppedMs }: GivenTime, tookMs: number): void {
    this.#steppedMs = steppedMs - this.greeting.steppedMs;
    const leastMs = now - this.#steppedMs - toMilliseconds(this.clock.wall());
    const { aheadMs } = this.#link;
    // A backlog in either direction can delay an answer, so only what it proves is taken.
    const nearest = Math.min(Math.max(aheadMs, leastMs), leastMs + tookMs);
    this.#take(isWithin(aheadMs, leastMs, tookMs) ? aheadMs : nearest);
  }

  #take(linkAheadMs: number): void {
    this.#link.aheadMs = Math.round(linkAheadMs);
    this.runs.measured({ bridge: this.bridge, aheadMs: this.aheadMs });
  }

  shiftOf(message: BorrowedMessage): number | undefined {
    this.#isUsed = true;
    return shiftOf(message, this.runs, this.#link, { bridge: this.bridge, aheadMs: this.aheadMs });
  }

  readonly received: LinkClock["received"] = (publish) => {
    this.#isUsed = true;
    return this.#link.received(publish);
  };
}

function isWithin(ms: number, leastMs: number, tookMs: number): boolean {
  return ms > leastMs - EQUAL_WITHIN_MS && ms < leastMs + tookMs + EQUAL_WITHIN_MS;
}
