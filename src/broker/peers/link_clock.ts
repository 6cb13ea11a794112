/**
 * Two saguins give each other times by the clock of their link, which is the server's as it was at the
 * CONNACK. No step moves it, so each end follows its own steps and need not tell the other.
 */
import { systemClock } from "../../platform/time/clock.ts";
import type { Headers } from "../../storage/record.ts";
import { differenceIn } from "../first_receipt.ts";

/** Holds the ms to add to `saguin-received` for the time by the link's clock. It is not stored. */
export const SHIFT_HEADER = "saguin-shift";

const CLOCK_HEADER = "clock";

/** Clocks that differ by less count as equal, so that set clocks leave all times as they are. */
export const EQUAL_WITHIN_MS = 1_000;

export interface GivenTime {
  /** Unix time in ms. */
  readonly now: number;
  /** The sum of the clock's steps since its broker started. */
  readonly steppedMs: number;
}

/** Returns the User Property of a CONNACK that gives the server's clock. */
export function clockGreeting(now: number): Headers[number] {
  return [CLOCK_HEADER, `${now},${systemClock.steppedMs}`];
}

export function clockIn(greeting: Headers = []): GivenTime | undefined {
  const text = greeting.find(([name]) => name === CLOCK_HEADER)?.[1] ?? "";
  const found = /^(\d{1,13}),(-?\d{1,13})$/.exec(text);
  return found ? { now: Number(found[1]), steppedMs: Number(found[2]) } : undefined;
}

export class LinkClock {
  #aheadAtStartMs = systemClock.steppedMs;

  /** How far the link's clock is ahead of this broker's. */
  get aheadMs(): number {
    const ms = this.#aheadAtStartMs - systemClock.steppedMs;
    return Math.abs(ms) < EQUAL_WITHIN_MS ? 0 : ms;
  }

  set aheadMs(ms: number) {
    this.#aheadAtStartMs = ms + systemClock.steppedMs;
  }

  /** Returns a publish of the other end with its shift changed to lead to this broker's clock. */
  received<P extends { readonly properties: { readonly userProperties?: Headers } }>(
    publish: P,
  ): P {
    const { aheadMs } = this;
    if (aheadMs === 0) return publish;
    const { userProperties: given = [] } = publish.properties;
    const shiftMs = differenceIn(given, SHIFT_HEADER);
    if (shiftMs === undefined) return publish;
    const userProperties = given.map((each) =>
      each[0] === SHIFT_HEADER ? [SHIFT_HEADER, String(shiftMs - aheadMs)] : each
    );
    return { ...publish, properties: { ...publish.properties, userProperties } };
  }
}
