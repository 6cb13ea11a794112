import { Fifo } from "../../../platform/collections/fifo.ts";
import {
  DiskError,
  DiskFull,
  DiskReadOnly,
  LockTimeout,
  type PublishEntry,
  StorageFailure,
  StorageUnavailable,
  Unstorable,
} from "../../contract.ts";
import { StorageDamaged } from "../../sqlite/errors/damage.ts";
import type { Failure } from "../requests/messages.ts";

/**
 * The maximum number of message deliveries in one event-loop turn after a commit. The remaining
 * work waits for the next turn, so that sockets and timers can run. This many deliveries take about
 * five milliseconds. The limit is a count, not a time. A normal batch therefore needs only one
 * turn, even on a slow machine.
 */
const REACH_OF_TURN = 32 * 1024;

/** `reach` is the number of deliveries that are still allowed. */
export interface SettleBudget {
  reach: number;
}

export interface PendingOutcome {
  /**
   * Stops early if it has done too much work in this event-loop turn. Returns true if all callers
   * have the result.
   */
  tell(turn: SettleBudget): boolean;
}

export function errorOf(failure: Failure): StorageFailure {
  const { kind, text } = failure;
  if (failure.damage) return new StorageDamaged(failure.damage);
  if (failure.diskFull) return new DiskFull(text);
  if (failure.readOnly) return new DiskReadOnly(kind, text);
  if (failure.diskError) return new DiskError(kind, text);
  if (failure.lockTimeout) return new LockTimeout(kind, text);
  if (failure.unavailable) return new StorageUnavailable(kind, text);
  return failure.unstorable ? new Unstorable(kind, text) : new StorageFailure(kind, text);
}

/**
 * Returns true if the limit is not reached yet. `reach` is the number of sessions that receive the
 * publish.
 */
export function goesOn(turn: SettleBudget, { reach }: PublishEntry): boolean {
  if (reach !== undefined) turn.reach -= reach;
  return turn.reach > 0;
}

/**
 * Reports write results to their callers in arrival order. Results are normally reported
 * immediately. Publishes with a very large fan-out are spread over several event-loop turns.
 */
export class Outcomes {
  readonly #waiting = new Fifo<PendingOutcome>();
  /** True while results are being passed on, or while that is scheduled for a later turn. */
  #hasTurn = false;

  constructor(private readonly done: () => void) {}

  get empty(): boolean {
    return this.#waiting.length === 0;
  }

  add(outcome: PendingOutcome): void {
    this.#waiting.push(outcome);
    if (!this.#hasTurn) this.#turn();
  }

  finish(): void {
    while (!this.empty) this.#tell({ reach: Infinity });
  }

  #turn(): void {
    this.#hasTurn = true;
    const turn = { reach: REACH_OF_TURN };
    try {
      this.#tell(turn);
    } finally {
      // If the budget is used up, results that arrive later in this event-loop turn must also wait.
      this.#hasTurn = !this.empty || turn.reach <= 0;
      if (this.#hasTurn) setImmediate(() => this.#turn());
    }
    if (this.empty) this.done();
  }

  #tell(turn: SettleBudget): void {
    for (let next = this.#waiting.peek(); next !== undefined; next = this.#waiting.peek()) {
      if (turn.reach <= 0 || !next.tell(turn)) return;
      this.#waiting.shift();
    }
  }
}
