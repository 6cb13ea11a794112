import { errorText, type Log } from "../platform/log/log.ts";
import type { Timer, Timers } from "../platform/time/timers.ts";
import type { AmqpStore } from "../storage/contract/amqp.ts";
import { type StorageFailure, Unstorable } from "../storage/contract.ts";

/** The interval of test writes while storage refuses publishes. */
const PROBE_MS = 1_000;

/** A small write could succeed on an almost full disk, and would unblock publishers too early. */
const PROBE_BYTES = 64 * 1024;

export interface AlarmListener {
  alarmRaised(reason: string): void;
  alarmCleared(): void;
}

/**
 * The alarm that blocks AMQP publishers while storage is full or failing. A publish that cannot be
 * stored raises the alarm, and a successful test write clears it.
 */
export class Alarm {
  readonly #listeners = new Set<AlarmListener>();
  #reason: string | undefined;
  #timer: Timer | undefined;
  #probing = false;

  constructor(
    private readonly store: AmqpStore,
    private readonly timers: Timers,
    private readonly log: Log,
  ) {}

  /** Undefined while publishers are not blocked. */
  get reason(): string | undefined {
    return this.#reason;
  }

  add(listener: AlarmListener): void {
    this.#listeners.add(listener);
  }

  remove(listener: AlarmListener): void {
    this.#listeners.delete(listener);
  }

  raise(failure: StorageFailure): void {
    if (failure instanceof Unstorable) return;
    if (this.#reason === undefined) {
      this.#reason = failure.kind === "full" ? "no room left in storage" : "storage failed";
      this.log.error("AMQP publishers are blocked until their storage takes publishes again", {
        reason: this.#reason,
        error: failure.message,
      });
      for (const listener of [...this.#listeners]) listener.alarmRaised(this.#reason);
    }
    this.#arm(PROBE_MS);
  }

  /** Storage space was freed, so a test write runs at once if publishers are blocked. */
  roomMade(): void {
    if (this.#reason !== undefined) this.#arm(0);
  }

  #arm(delayMs: number): void {
    if (delayMs === 0) this.#timer?.cancel();
    else if (this.#timer !== undefined) return;
    this.#timer = this.timers.after(delayMs, () => {
      this.#timer = undefined;
      void this.#probe();
    });
  }

  async #probe(): Promise<void> {
    if (this.#probing || this.#reason === undefined) return;
    this.#probing = true;
    try {
      await this.store.probe(PROBE_BYTES);
      this.#clear();
    } catch (error) {
      this.log.debug("the storage of AMQP still refuses publishes", { error: errorText(error) });
      this.#arm(PROBE_MS);
    } finally {
      this.#probing = false;
    }
  }

  #clear(): void {
    this.#reason = undefined;
    this.log.error("AMQP publishers go on: their storage takes publishes again");
    for (const listener of [...this.#listeners]) listener.alarmCleared();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#reason = undefined;
  }
}
