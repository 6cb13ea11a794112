import type { Clock } from "../platform/clock.ts";

/**
 * How many extra sockets may be open when `limits.max_connections` is reached. An extra socket
 * either waits for another connection to close, or is being refused.
 */
const OVERFLOW_PLACES = 32;

/**
 * Enforces `limits.max_connections` across all listeners for clients. Each connection within the
 * limit has a slot.
 *
 * When all slots are taken, a few more sockets may stay open and wait. A freed slot goes to the
 * socket that has waited longest, and a socket whose wait ends without a slot is refused. This
 * class has no timers; each listener decides how long a socket may wait.
 */
export class Admission {
  #slots = 0;
  #overflow = 0;
  readonly #overflowPlaces: number;
  #waiting: AdmissionSlot[] = [];
  #stopped = false;
  /** Called when a new socket finds all slots taken. It may close a connection that is not in use. */
  makeRoom: (() => void) | undefined;

  constructor(private readonly maximum: number) {
    this.#overflowPlaces = Math.min(maximum, OVERFLOW_PLACES);
  }

  /** The number of connections that count towards `limits.max_connections`. */
  get open(): number {
    return this.#slots;
  }

  /**
   * The number of sockets that are open beyond `limits.max_connections`, because they wait for room
   * or are being refused.
   */
  get overflow(): number {
    return this.#overflow;
  }

  /**
   * Counts a new socket against `limits.max_connections`, and returns the entry that tracks the
   * socket. If the limit is reached, the socket joins a short waiting list. If that list is full
   * too, or the broker is stopping, returns undefined, and the caller must close the socket.
   */
  enter(): AdmissionSlot | undefined {
    if (this.#stopped) return undefined;
    if (this.#slots >= this.maximum) this.makeRoom?.();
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

  /**
   * Stops admitting connections, and refuses all sockets that wait for room under the connection
   * limit.
   */
  stop(): void {
    this.#stopped = true;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const place of waiting) place.settle("refusing");
  }

  /**
   * Removes a closing socket from the connection count or from the waiting list.
   * @internal
   */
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

  /**
   * Removes a socket from the list of those that wait for room under the connection limit.
   * @internal
   */
  giveUp(place: AdmissionSlot): void {
    const at = this.#waiting.indexOf(place);
    if (at >= 0) this.#waiting.splice(at, 1);
  }
}

type PlaceState = "slot" | "waiting" | "refusing" | "left";

/**
 * The state of one socket under `limits.max_connections`: admitted (it has a slot), waiting for a
 * slot, being refused, or closed.
 */
export class AdmissionSlot {
  #onSettled: (() => void) | undefined;

  /**
   * Creates the entry that tracks one socket under the connection limit.
   * @internal
   */
  constructor(private readonly admission: Admission, private state: PlaceState) {}

  get hasSlot(): boolean {
    return this.state === "slot";
  }

  /**
   * Calls `settled` when the socket has been admitted under the connection limit, or has been
   * refused. The call is immediate if the socket is not waiting for that decision.
   */
  onSettled(settled: () => void): void {
    if (this.state === "waiting") this.#onSettled = settled;
    else settled();
  }

  /**
   * Ends this socket's wait for a free connection slot, and marks the socket as refused. Does
   * nothing if the socket is not waiting.
   *
   * A few extra sockets may be open beyond `limits.max_connections`. The refused socket counts as
   * one of them until it closes.
   */
  stopWaiting(): void {
    if (this.state !== "waiting") return;
    this.admission.giveUp(this);
    this.settle("refusing");
  }

  /**
   * Stops counting the socket towards the connection limit, so that another socket can be admitted.
   * It is safe to call more than once.
   */
  leave(): void {
    const { state } = this;
    if (state === "left") return;
    this.state = "left";
    this.admission.leave(state, this);
    this.#settled();
  }

  /**
   * Admits or refuses a socket that is waiting because the connection limit was reached. `state`
   * holds the decision.
   * @internal
   */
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

  /**
   * @param perSecond the number of new connections to accept per second, or undefined for no limit
   */
  constructor(private readonly perSecond: number | undefined, private readonly clock: Clock) {
    this.#tokens = (perSecond ?? 0) * 2;
    this.#filledAt = clock.monotonic();
  }

  /**
   * Asks whether `limits.max_connect_rate` allows another connection now. If so, counts the
   * connection and returns 0. Otherwise returns the milliseconds to wait.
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
