import type { Timer, Timers } from "../../platform/timers.ts";
import type { PublishEntry } from "../contract.ts";

/**
 * The time limit for detecting a client that waits for each acknowledgement before it publishes
 * again. Such a client sends its next publish within this many milliseconds of the acknowledgement.
 * The value leaves time for a delayed TCP ACK (40 ms).
 */
const PROMPT_MS = 150;

/**
 * Implements the setting `publish_commit_interval`: the time that a transaction waits to collect
 * more publishes.
 *
 * The wait is skipped for a client that sends retained messages one at a time and waits for each
 * acknowledgement. Zigbee2MQTT does this at startup. Waiting would collect nothing more from such a
 * client, and a thousand messages would take a thousand intervals.
 */
export class CommitInterval {
  #timer: Timer | undefined;
  #over = false;
  /**
   * The number of retained QoS 1 and 2 publishes that each client has in the next transaction. The
   * next field has the same counts for the previous transaction.
   */
  #announced = new Map<string, number>();
  #answered: Map<string, number> | undefined;
  #forget: Timer | undefined;

  /**
   * Creates the timer that delays a commit in order to collect more publishes.
   * @param ended called when the delay has passed
   */
  constructor(
    private readonly intervalMs: number,
    private readonly timers: Timers,
    private readonly ended: () => void,
  ) {}

  add({ rows: [row] }: PublishEntry): void {
    const carrier = row?.kind === "hold" ? row.hold : row;
    if (carrier === undefined || !("message" in carrier) || !("retain" in carrier.message)) return;
    const { retain, qos, clientId } = carrier.message;
    if (!retain || qos === 0) return;
    if (this.#answered?.get(clientId) === 1) this.#over = true;
    this.#announced.set(clientId, (this.#announced.get(clientId) ?? 0) + 1);
  }

  /** Returns true if the waiting publishes may be committed. The first call starts the interval. */
  isOver(): boolean {
    if (this.#over) return true;
    this.#timer ??= this.timers.after(this.intervalMs, () => this.end());
    return false;
  }

  /** Ends the interval now, so that the waiting publishes are committed. */
  end(): void {
    this.#over = true;
    this.ended();
  }

  /**
   * Resets the commit interval when a transaction starts. Call the returned function after the
   * commit. That function records which clients have just received an acknowledgement.
   */
  next(): () => void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#over = false;
    const announced = this.#announced;
    this.#announced = new Map();
    return () => {
      if (announced.size === 0) return;
      this.#answered = announced;
      this.#forget?.cancel();
      this.#forget = this.timers.after(PROMPT_MS, () => this.#answered = undefined);
    };
  }

  stop(): void {
    this.#timer?.cancel();
    this.#forget?.cancel();
  }
}
