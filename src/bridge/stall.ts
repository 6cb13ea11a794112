import { Recurrence } from "../platform/time/recurrence.ts";
import type { BridgeContext } from "./context.ts";
import type { OutboundRule } from "./outbound/rule.ts";

/**
 * Measures how long a bridge has delivered nothing although it had messages. A new connection does
 * not end a stall, because a bridge whose peer never answers reconnects again and again.
 */
export class BridgeStall {
  ms = 0;
  #since: number | undefined;
  #sent = 0;
  #refused = Infinity;
  /** A refused message that is not stored is dropped, so it is never seen to wait. */
  #refusals = new Recurrence();

  tick({ sent, unsent, connected, context }: BridgeContext, rules: readonly OutboundRule[]): void {
    const now = context.clock.monotonic();
    const refused = unsent.broadcast_refused;
    const hasDelivered = sent > this.#sent;
    if (hasDelivered) this.#refusals = new Recurrence();
    else if (connected && refused > this.#refused) this.#refusals.failed(now);
    this.#sent = sent;
    // What is dropped while the link is down is no refusal by the peer.
    this.#refused = connected ? refused : Infinity;
    const owes = this.#refusals.lasts(now) ||
      rules.some(({ sources }) => sources.some(({ lag, since }) => lag > 0 && since !== undefined));
    this.#since = owes && !hasDelivered ? this.#since ?? now : undefined;
    this.ms = now - (this.#since ?? now);
  }
}
