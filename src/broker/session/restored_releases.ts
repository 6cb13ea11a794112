import type { Timer } from "../../platform/time/timers.ts";
import type { Context } from "../context.ts";
import type { Session } from "./session.ts";
import type { WindowEntry } from "./window.ts";

/** The broker ends an open connection for a takeover or a stop. */
export type ConnectionEnd = "lost" | "DISCONNECT" | "by the broker";

/** A client that had given up before its CONNACK is gone by then. */
const PAUSE_MS = 250;
/** A client that disconnects later than this after the second PUBREL has another reason. */
const PROMPT_MS = 2_000;
/** A visit below this may be the client's habit, so the pause outlasts it. A longer one outlasts the try. */
const SHORT_VISIT_MS = 2_500;
/** A client that stays so long has not left because of a PUBREL. */
const LONG_VISIT_MS = 5_000;
/** A DISCONNECT is usually planned, so it counts only if it is at most this much slower than the first. */
const JITTER_MS = 100;

/**
 * Repeats the PUBRELs of the exchanges that a start has restored. A kill can undo the removal of a row
 * whose PUBCOMP had come, and some clients disconnect at that PUBREL at every attempt. Most others deliver
 * a message only at its PUBREL. So it is given up only if delaying it delays the disconnect too.
 *
 * ```
 *           a connection ends soon     connect           pause over          prompt disconnect
 * trusting ----------------------> doubting -----> pausing -------> trying ------------------> given up
 *     ^                                               |               |
 *     +-----------------------------------------------+---------------+ any other outcome
 * ```
 */
export class RestoredReleases {
  readonly #entries: Set<WindowEntry>;
  #state: "trusting" | "doubting" | "pausing" | "trying" | "given up" = "trusting";
  #timer: Timer | undefined;
  #connectedAt = 0;
  #triedAt = 0;
  /** How long the connection lasted that has raised the doubt. */
  #visitMs = 0;

  constructor(
    entries: Iterable<WindowEntry>,
    private readonly session: Session,
    private readonly context: Pick<Context, "clock" | "timers" | "log">,
  ) {
    this.#entries = new Set(entries);
  }

  get isGivenUp(): boolean {
    return this.#state === "given up";
  }

  /** True while all messages must wait, so that they follow these PUBRELs and keep their order. */
  get holdsOthers(): boolean {
    return this.#state === "pausing" || this.#state === "trying";
  }

  has(entry: WindowEntry): boolean {
    return this.#entries.has(entry);
  }

  #open(): WindowEntry[] {
    const { window } = this.session.outbox;
    return [...this.#entries].filter((entry) => window.get(entry.packetId) === entry);
  }

  /** Call it for each new connection, before anything is resent. */
  attach(): void {
    const { clock, timers } = this.context;
    this.#connectedAt = clock.monotonic();
    if (this.#state !== "doubting" || this.#open().length === 0) return;
    this.#state = "pausing";
    const habitMs = this.#visitMs < SHORT_VISIT_MS ? 1.5 * this.#visitMs : 0;
    this.#timer = timers.after(PAUSE_MS + habitMs, () => {
      this.#state = "trying";
      this.#triedAt = clock.monotonic();
      for (const { packetId } of this.#open()) this.session.link!.release(packetId);
      this.#timer = timers.after(PROMPT_MS, () => this.#endTry());
    });
  }

  #endTry(): void {
    this.#timer?.cancel();
    this.#state = "trusting";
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

  detach(end: ConnectionEnd): void {
    this.#timer?.cancel();
    if (this.isGivenUp) return;
    const was = this.#state;
    const afterMs = this.context.clock.monotonic() -
      (was === "trying" ? this.#triedAt : this.#connectedAt);
    const exchanges = this.#open().length;
    this.#state = "trusting";
    if (end === "by the broker" || exchanges === 0) return;
    if (was === "trusting" && afterMs < LONG_VISIT_MS) {
      this.#state = "doubting";
      this.#visitMs = afterMs;
    } else if (was === "trying" && (end === "lost" || afterMs <= this.#visitMs + JITTER_MS)) {
      this.#state = "given up";
      this.context.log.warn("ended QoS 2 exchanges at whose PUBREL a client keeps disconnecting", {
        client: this.session.clientId,
        exchanges,
      });
    }
  }
}
