/**
 * Shares the broker's speed among the bridges that send to it. After an outage each sends its whole
 * window, and in one queue the last would wait longer than its `publish_timeout`, as would every live
 * reading. So the broker takes in only about as many records as it has answered in the last seconds.
 * Beyond that, a connection that has its equal share is not read until it has its answers.
 */
import type { Clock } from "../../platform/time/clock.ts";

/** About so long a record waits for its answer. A bridge gives up after 20 s by default. */
const WAIT_MS = 5_000;
/** The bounds of all unanswered records. Fewer would fill no commit, and more only cost memory. */
const FEWEST = 512;
const MOST = 16_384;
/** Each commit writes a note for each of its senders, so smaller shares would slow the broker. */
const SMALLEST_SHARE = 4;

export class BridgeIntake {
  #total = 0;
  /** The connections that have unanswered records. */
  #senders = 0;
  readonly #unanswered = new WeakMap<object, number>();
  /** The answered records, each of which counts for less as it ages. */
  #answered = 0;
  #agedAt = 0;

  constructor(private readonly clock: Pick<Clock, "monotonic">) {}

  arrived(connection: object): void {
    const own = this.#unanswered.get(connection) ?? 0;
    this.#unanswered.set(connection, own + 1);
    this.#total++;
    if (own === 0) this.#senders++;
  }

  answered(connection: object): void {
    const own = this.#unanswered.get(connection)! - 1;
    this.#unanswered.set(connection, own);
    this.#total--;
    if (own === 0) this.#senders--;
    this.#age();
    this.#answered++;
  }

  unansweredOf(connection: object): number {
    return this.#unanswered.get(connection) ?? 0;
  }

  hasItsShare(connection: object): boolean {
    if (this.#total < FEWEST || this.#senders === 1) return false;
    this.#age();
    const most = Math.min(MOST, Math.max(FEWEST, this.#answered));
    // Those who came first may still hold the larger shares of a smaller crowd.
    const share = Math.max(SMALLEST_SHARE, this.#total < 2 * most ? most / this.#senders : 0);
    return this.#total >= most && this.#unanswered.get(connection)! >= share;
  }

  #age(): void {
    const now = this.clock.monotonic();
    this.#answered *= Math.exp((this.#agedAt - now) / WAIT_MS);
    this.#agedAt = now;
  }
}
