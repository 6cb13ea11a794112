import type { BridgeContext } from "../context.ts";

/** The number of waiting messages from which one topic counts as having a backlog. */
const BACKLOG = 32;
/** The time for which a backlog must be slow before the bridge gives advice. */
const SLOW_MS = 5_000;
/** The time for which the advice stays in the status after the backlog was last slow. */
const SHOWN_MS = 60_000;

/** Tells the operator when a backlog is slow only because `inflight_per_topic` is not written. */
export class SpeedAdvice {
  #slowSince = 0;
  #slowAt = -Infinity;
  #text: string | undefined;

  constructor(private readonly deps: BridgeContext) {}

  /** The advice for the bridge's status, or undefined if no backlog is slow. */
  get text(): string | undefined {
    return this.deps.context.clock.monotonic() - this.#slowAt < SHOWN_MS ? this.#text : undefined;
  }

  /**
   * Looks at the state after the peer has acknowledged a message.
   * @param waiting the number of messages that wait on the same topic
   */
  acknowledged(waiting: number, inFlight: number, window: number): void {
    const { deps, deps: { settings } } = this;
    if (waiting < BACKLOG || 2 * (inFlight + 1) > window) return;
    if (settings.inflightWritten || deps.chained || deps.perTopic > 1) return;
    const now = deps.context.clock.monotonic();
    if (now - this.#slowAt > SLOW_MS) this.#slowSince = now;
    this.#slowAt = now;
    if (this.#text !== undefined || now - this.#slowSince < SLOW_MS) return;
    const line = `inflight_per_topic: ${window}`;
    this.#text = "a backlog leaves at one record per topic in each round trip; " +
      `to send it faster, add the line "${line}" to bridges.${settings.name}`;
    deps.warn("a bridge's backlog is slow without inflight_per_topic", { add: line });
  }
}
