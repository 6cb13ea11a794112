import type { Timer } from "../../platform/time/timers.ts";
import type { Context } from "../context.ts";
import type { Session } from "./session.ts";
import type { WindowEntry } from "./window.ts";

/** A client that had given up before its CONNACK is gone by then, and so is not blamed. */
const PAUSE_MS = 250;
/** A client that disconnects later than this after a PUBREL has another reason. */
const PROMPT_MS = 1_000;

/**
 * Repeats the PUBRELs of the exchanges that a start has restored. A kill can undo the removal of a row
 * whose PUBCOMP had come, and some clients disconnect at that PUBREL at every attempt. Most others deliver
 * a message only at its PUBREL, so it is given up only if the second disconnect follows it promptly.
 *
 * ```
 *            the connection ends     connect           pause over           prompt disconnect
 * trusting ---------------------> doubting -----> pausing -------> trying ------------------> given up
 *     ^                               ^              |               |
 *     |                               +--------------|---------------+ any other outcome
 *     +----------------------------------------------+ the connection ends
 * ```
 */
export class RestoredReleases {
  readonly #entries: Set<WindowEntry>;
  #state: "trusting" | "doubting" | "pausing" | "trying" | "given up";
  #timer: Timer | undefined;

  /** @param first follows from what the client has refused in earlier runs */
  constructor(
    entries: Iterable<WindowEntry>,
    first: "trusting" | "doubting" | "given up",
    private readonly session: Session,
    private readonly context: Pick<Context, "timers" | "log">,
  ) {
    this.#entries = new Set(entries);
    this.#state = first;
  }

  get isGivenUp(): boolean {
    return this.#state === "given up";
  }

  /** True while all messages must wait, so that they follow these PUBRELs and keep their order. */
  get holdsOthers(): boolean {
    return this.#state === "pausing" || this.#state === "trying";
  }

  #open(): WindowEntry[] {
    const { window } = this.session.outbox;
    return [...this.#entries].filter((entry) => window.get(entry.packetId) === entry);
  }

  /** Call it for each new connection, before anything is resent. */
  attach(): void {
    const exchanges = this.#open().length;
    if (this.#state === "trusting" || exchanges === 0) return;
    if (this.isGivenUp) {
      return this.context.log.warn(
        "ended QoS 2 exchanges at whose PUBREL a client keeps disconnecting",
        {
          client: this.session.clientId,
          exchanges,
        },
      );
    }
    this.#state = "pausing";
    this.#timer = this.context.timers.after(PAUSE_MS, () => {
      this.#state = "trying";
      for (const { packetId } of this.#open()) this.session.link!.release(packetId);
      this.#timer = this.context.timers.after(PROMPT_MS, () => this.#endTry());
    });
  }

  #endTry(): void {
    this.#timer?.cancel();
    this.#state = "doubting";
    this.session.outbox.goOn();
  }

  /** Repeats the PUBREL of an earlier connection. Returns false if the entry must end without it. */
  releaseAgain(entry: WindowEntry): boolean {
    if (this.isGivenUp && this.#entries.delete(entry)) return false;
    if (this.#state !== "pausing" || !this.#entries.has(entry)) {
      this.session.link!.release(entry.packetId);
    }
    return true;
  }

  completed(entry: WindowEntry): void {
    if (this.#entries.delete(entry) && this.#entries.size === 0 && this.holdsOthers) this.#endTry();
  }

  /** @param hasEnded false if the broker is about to end the connection, as for a takeover or a stop */
  detach(hasEnded: boolean): void {
    this.#timer?.cancel();
    if (this.isGivenUp) return;
    // A client that never outlasts the pause must still get its PUBRELs.
    if (this.#state === "pausing") this.#state = "trusting";
    else if (this.#state === "trying" && hasEnded && this.#open().length > 0) {
      this.#state = "given up";
    } else if (this.#state === "trying" || hasEnded) this.#state = "doubting";
  }
}
