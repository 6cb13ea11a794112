import type { BridgeContext } from "../context.ts";

/** A topic counts as having a backlog if at least this many of its messages wait to be sent. */
const BACKLOG = 32;
/**
 * A bridge advises the operator to set `inflight_per_topic` after forwarding has been slow for this
 * many ms.
 */
const SLOW_MS = 5_000;
/**
 * How long, in ms, a bridge's status still shows the advice about slow forwarding after the
 * slowness has ended.
 */
const SHOWN_MS = 60_000;

/**
 * Detects that the default value of `inflight_per_topic` is the only thing that slows a bridge
 * down. In that case, it advises the operator to change the setting.
 */
export class SpeedAdvice {
  #slowSince = 0;
  #slowAt = -Infinity;
  #text: string | undefined;

  constructor(private readonly deps: BridgeContext) {}

  /**
   * A hint for the operator, shown in the bridge's status. It recommends a higher value for
   * `inflight_per_topic`, so that a backlog is sent faster. Undefined unless the bridge has
   * recently been slow to send a backlog.
   */
  get text(): string | undefined {
    return this.deps.context.clock.monotonic() - this.#slowAt < SHOWN_MS ? this.#text : undefined;
  }

  /**
   * Called when the remote broker has acknowledged a message. Checks whether the bridge is slow
   * only because it sends one message per topic at a time.
   * @param waiting the number of messages that wait on the same topic
   */
  acknowledged(waiting: number, inFlight: number, window: number): void {
    const { deps, deps: { settings } } = this;
    if (waiting < BACKLOG || 2 * (inFlight + 1) > window) return;
    if (!settings.wholeWindow || deps.chained || deps.perTopic > 1) return;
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
