import type { Timer, Timers } from "../../platform/timers.ts";
import type { PublishEntry } from "../contract.ts";

/** A client that publishes this soon after its answer has waited for it; a delayed TCP ACK is 40 ms. */
const PROMPT_MS = 150;

/**
 * `publish_commit_interval`: how long the next transaction waits for more publishes.
 *
 * It does not wait where a client announces retained messages one by one, each upon the answer to the
 * last. Zigbee2MQTT starts so: nothing more of it would come, and a thousand entities would take a
 * thousand intervals.
 */
export class CommitInterval {
  #timer: Timer | undefined;
  #over = false;
  /** Retained messages that want an answer, by client: of the open transaction, and of the last. */
  #announced = new Map<string, number>();
  #answered: Map<string, number> | undefined;
  #forget: Timer | undefined;

  /** @param ended runs when the interval has passed */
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

  /** Whether what waits may be committed. The first question begins the interval. */
  isOver(): boolean {
    if (this.#over) return true;
    this.#timer ??= this.timers.after(this.intervalMs, () => this.end());
    return false;
  }

  /** What waits has waited long enough. */
  end(): void {
    this.#over = true;
    this.ended();
  }

  /** A transaction takes what waited. Returns what is to be called when it has committed. */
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
