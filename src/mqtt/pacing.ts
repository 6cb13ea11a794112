import type { Timers } from "../platform/time/timers.ts";
import type { Provider } from "../storage/contract.ts";
import type { OrderedAnswers } from "./answers.ts";
import type { KeepAlive } from "./keep_alive.ts";

/**
 * The broker stops reading from a connection when this many publishes, or bytes, wait to be stored.
 */
const WAITING_PACKETS = 1_024;
const WAITING_BYTES = 1024 * 1024;

/**
 * Applies backpressure to one connection. Reading from the socket pauses in three cases:
 *
 * - a packet must be handled completely before the next one
 * - too many publishes wait for storage
 * - the storage provider that the client publishes to is overloaded
 */
export class Pacing {
  /** Work that must finish before the next packet is decoded. */
  busy: Promise<void> | undefined;
  /**
   * The overloaded provider of the connection's last publish. Reading pauses until it accepts
   * writes.
   */
  overloaded: Provider | undefined;
  /**
   * True once the broker is stopping. New publishes are then read but not accepted, so the client
   * sends them again after it has reconnected.
   */
  stopping = false;
  /** Stores the publishes that wait for subscribers or for others, before the connection waits for its answers. */
  beforeWait: (() => void) | undefined;
  /**
   * PUBRELs that wait for a write count towards the same backpressure limit as waiting publishes.
   * Otherwise a client could queue unlimited work by repeating a PUBREL.
   */
  #releases = 0;
  #waiter: { readonly done: () => boolean; readonly go: () => void } | undefined;
  #ended = false;

  constructor(
    private readonly answers: OrderedAnswers,
    private readonly keepAlive: KeepAlive,
    private readonly timers: Timers,
  ) {}

  get mustWait(): boolean {
    return this.busy !== undefined || this.overloaded !== undefined || this.full;
  }

  get #waiting(): number {
    return this.answers.outstanding + this.#releases;
  }

  get idle(): boolean {
    return this.#waiting === 0;
  }

  get full(): boolean {
    return this.#waiting >= WAITING_PACKETS ||
      this.answers.outstandingBytes >= WAITING_BYTES;
  }

  get #halfEmpty(): boolean {
    return this.#waiting <= WAITING_PACKETS / 2 &&
      this.answers.outstandingBytes <= WAITING_BYTES / 2;
  }

  async untilReady(): Promise<void> {
    this.keepAlive.suspend();
    while (this.mustWait) {
      if (this.busy !== undefined) {
        // The awaited work may set `busy` again.
        const { busy } = this;
        this.busy = undefined;
        await busy;
      } else if (this.overloaded !== undefined) {
        const { overloaded } = this;
        this.overloaded = undefined;
        if (overloaded.accepting) continue;
        await new Promise<void>((resolve) => overloaded.onceAccepting(resolve));
      } else {
        this.beforeWait?.();
        await this.#until(() => this.#halfEmpty);
        if (this.#ended) break;
      }
    }
    this.keepAlive.resume();
  }

  /** Also resolves when the connection ends. */
  allAnswered(): Promise<void> {
    this.beforeWait?.();
    return this.#until(() => this.answers.outstanding === 0);
  }

  /** Also resolves when the connection ends. */
  async rest(ms: number): Promise<void> {
    const timer = this.timers.after(ms, () => this.#wake());
    await this.#until(() => false);
    timer.cancel();
  }

  #until(done: () => boolean): Promise<void> {
    if (done() || this.#ended) return Promise.resolve();
    return new Promise((go) => this.#waiter = { done, go });
  }

  releases(): void {
    this.#releases++;
  }

  released(): void {
    this.#releases--;
    this.answered();
  }

  answered(): void {
    if (this.#waiter?.done()) this.#wake();
  }

  /** Ends the waits for acknowledgements or for a delay at once. */
  end(): void {
    this.#ended = true;
    this.#wake();
  }

  #wake(): void {
    const waiter = this.#waiter;
    this.#waiter = undefined;
    waiter?.go();
  }
}
