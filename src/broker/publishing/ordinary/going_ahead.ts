/**
 * Decides whether a message on an ordinary topic goes to its connected subscribers before its commit.
 * Storage may then still refuse it. Its publisher would send it again, so that must not happen often.
 */
import type { Clock } from "../../../platform/time/clock.ts";
import type { Provider } from "../../../storage/contract.ts";
import type { BorrowedMessage } from "../../../storage/record.ts";
import type { PublishCallback } from "../pipeline.ts";

/** A table may refuse the rows of one client alone, so another's success ends a refusal only after so long. */
const REMEMBERED_MS = 60_000;
const MOST_TOPICS = 10_000;

/** How far a message's writes must have come before it is delivered. */
export type DeliveryMoment = "submitted" | "committed" | "settled";

export class GoingAhead {
  /** The last publish that storage has refused on each topic. */
  readonly #refused = new Map<string, { readonly clientId: string; readonly at: number }>();
  /** Nothing goes ahead until then, because more topics were refused than are remembered. */
  #overflowUntil = -Infinity;

  constructor(private readonly clock: Clock) {}

  /** @param homes returns the providers to which the message is written */
  moment(
    { qos, topic }: BorrowedMessage,
    callback: PublishCallback,
    homes: () => readonly Provider[],
  ): DeliveryMoment {
    if (qos === 2 || callback.retrying || callback.storesFirst) return "settled";
    if (qos === 0 && callback.silentAtQos0 && !callback.waitsForRoom) return "submitted";
    // A joint write is refused as a whole, and a mark promises that no crash repeats the message.
    const isBridged = callback.joint !== undefined || callback.markIn !== undefined;
    if (qos === 1 && isBridged || this.#wasRefused(topic)) return "settled";
    if (!homes().every(isSound)) return "settled";
    // A Will that finds no room is withdrawn if its device returns, whose news may be refused too.
    return callback.promised ? "committed" : "submitted";
  }

  #wasRefused(topic: string): boolean {
    if (this.#refused.size === 0) return false;
    return this.#refused.has(topic) || this.clock.monotonic() < this.#overflowUntil;
  }

  refused(topic: string, clientId: string): void {
    const at = this.clock.monotonic();
    if (this.#refused.size >= MOST_TOPICS && !this.#refused.has(topic)) {
      this.#refused.clear();
      this.#overflowUntil = at + REMEMBERED_MS;
    }
    this.#refused.set(topic, { clientId, at });
  }

  stored(topic: string, clientId: string): void {
    const last = this.#refused.size > 0 ? this.#refused.get(topic) : undefined;
    if (last === undefined) return;
    const isOver = last.clientId === clientId || this.clock.monotonic() - last.at >= REMEMBERED_MS;
    if (isOver) this.#refused.delete(topic);
  }
}

function isSound({ failing, stalled, isLockedOut, unconfirmed, flushes }: Provider): boolean {
  return !(failing || stalled || isLockedOut || unconfirmed || flushes?.failing);
}
