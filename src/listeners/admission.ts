import type { Clock } from "../platform/clock.ts";

/** The maximum number of sockets that may be open without a connection slot. */
const OVERFLOW_PLACES = 32;

/**
 * Enforces `limits.max_connections` across all MQTT and AMQP listeners:
 *
 * ```
 * enter() -> slot ------------------------------> left
 *        \-> waiting -> slot (first come) -------> left
 *                   \-> refusing (wait is over) -> left
 * ```
 * A socket that is waiting or being refused uses one of a few overflow places. This class has no
 * timers; each listener decides how long a socket may wait.
 */
export class Admission {
  #slots = 0;
  #overflow = 0;
  readonly #overflowPlaces: number;
  #waiting: AdmissionSlot[] = [];
  #stopped = false;

  constructor(private readonly maximum: number) {
    this.#overflowPlaces = Math.min(maximum, OVERFLOW_PLACES);
  }

  /** The number of connections that hold a slot. */
  get open(): number {
    return this.#slots;
  }

  /** The number of open sockets that have no slot. */
  get overflow(): number {
    return this.#overflow;
  }

  /**
   * Gives a new socket a slot or an overflow place. Returns undefined if the socket must be closed
   * at once.
   */
  enter(): AdmissionSlot | undefined {
    if (this.#stopped) return undefined;
    if (this.#slots < this.maximum) {
      this.#slots++;
      return new AdmissionSlot(this, "slot");
    }
    if (this.#overflow >= this.#overflowPlaces) return undefined;
    this.#overflow++;
    const place = new AdmissionSlot(this, "waiting");
    this.#waiting.push(place);
    return place;
  }

  /** Stops admitting connections and refuses all sockets that are waiting for a slot. */
  stop(): void {
    this.#stopped = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const place of waiting) place.settle("refusing");
  }

  /** @internal */
  leave(state: PlaceState, place: AdmissionSlot): void {
    if (state === "slot") {
      // Pass the slot to the socket that has waited longest, so that a new socket cannot overtake
      // it.
      const next = this.#waiting.shift();
      if (next === undefined) this.#slots--;
      else {
        this.#overflow--;
        next.settle("slot");
      }
      return;
    }
    this.#overflow--;
    if (state === "waiting") this.giveUp(place);
  }

  /** @internal */
  giveUp(place: AdmissionSlot): void {
    const at = this.#waiting.indexOf(place);
    if (at >= 0) this.#waiting.splice(at, 1);
  }
}

type PlaceState = "slot" | "waiting" | "refusing" | "left";

/** One socket's share of the connection limit: a slot, or an overflow place. */
export class AdmissionSlot {
  #onSettled: (() => void) | undefined;

  /** @internal */
  constructor(private readonly admission: Admission, private state: PlaceState) {}

  get hasSlot(): boolean {
    return this.state === "slot";
  }

  /**
   * Calls `settled` when the socket gets a slot or stops waiting. The call is immediate if the
   * socket is not waiting.
   */
  onSettled(settled: () => void): void {
    if (this.state === "waiting") this.#onSettled = settled;
    else settled();
  }

  /**
   * Ends the wait for a slot. A socket that has none keeps its overflow place while its client is
   * refused.
   */
  stopWaiting(): void {
    if (this.state !== "waiting") return;
    this.admission.giveUp(this);
    this.settle("refusing");
  }

  /** Frees the slot or overflow place. It is safe to call more than once. */
  leave(): void {
    const { state } = this;
    if (state === "left") return;
    this.state = "left";
    this.admission.leave(state, this);
    this.#settled();
  }

  /** @internal */
  settle(state: PlaceState): void {
    this.state = state;
    this.#settled();
  }

  #settled(): void {
    const settled = this.#onSettled;
    this.#onSettled = undefined;
    settled?.();
  }
}

/**
 * Enforces `limits.max_connect_rate` for one listener, as a token bucket with a burst of twice the
 * rate.
 */
export class ConnectRate {
  #tokens: number;
  #filledAt: number;

  /** If `perSecond` is undefined, there is no limit. */
  constructor(private readonly perSecond: number | undefined, private readonly clock: Clock) {
    this.#tokens = (perSecond ?? 0) * 2;
    this.#filledAt = clock.monotonic();
  }

  /**
   * Returns the milliseconds to wait before accepting the next connection. If it returns 0, a token
   * was used and the connection may be accepted now.
   */
  next(): number {
    if (this.perSecond === undefined) return 0;
    const now = this.clock.monotonic();
    this.#tokens = Math.min(
      this.perSecond * 2,
      this.#tokens + (now - this.#filledAt) * this.perSecond / 1_000,
    );
    this.#filledAt = now;
    if (this.#tokens < 1) return Math.ceil((1 - this.#tokens) * 1_000 / this.perSecond);
    this.#tokens--;
    return 0;
  }
}
