import type { Timer, Timers } from "../../platform/time/timers.ts";
import type { Session } from "./session.ts";

const CHECK_MS = 100;

/** What keeps the next value from the client. `broker` stands for storage or a login back end. */
type Obstacle = "window" | "socket" | "broker";

/** How long a wait lasts at each obstacle, counted from the last value or acknowledgement. */
type WaitLimits = Readonly<Record<Obstacle, number>>;

/** Waits for the values that the client takes at once. */
export const WITHOUT_DELAY: WaitLimits = { window: 0, socket: CHECK_MS, broker: 1_000 };

/**
 * Waits for all values that the window has room for. A client may acknowledge nothing until it has
 * its answer, so only the user can allow a wait at a full window. A full socket would hold the
 * answer back too, and has the write timeout. The broker gets the time that a login back end has by
 * default, for its turn and its answer.
 */
export function untilStalled(windowMs: number | undefined): WaitLimits {
  return { window: windowMs ?? 0, socket: Infinity, broker: 10_000 };
}

/**
 * Waits until a session has been sent the stored values that its SUBSCRIBEs asked for: retained
 * messages, and those of `latest` channels. It holds nothing back itself.
 */
export class ValueWait {
  readonly #over = Promise.withResolvers<void>();
  readonly over = this.#over.promise;
  readonly #link;
  #timer: Timer;
  #values: number;
  #answers: number;
  #idleMs = 0;

  /** @param filters the subscriptions to wait for, or undefined for all */
  constructor(
    private readonly session: Session,
    private readonly filters: readonly string[] | undefined,
    private patience: WaitLimits,
    private readonly timers: Timers,
  ) {
    this.#link = session.link;
    this.#values = session.outbox.valuesPassed;
    this.#answers = session.outbox.answers;
    this.#timer = timers.after(CHECK_MS, this.#tick);
    session.outbox.afterSending = this.#check;
    this.#check();
  }

  hurry(): void {
    this.patience = WITHOUT_DELAY;
    this.#check();
  }

  end(): void {
    const { outbox } = this.session;
    if (outbox.afterSending === this.#check) outbox.afterSending = undefined;
    this.#timer.cancel();
    this.#over.resolve();
  }

  /** Acknowledgements of other messages bring no value nearer that storage has yet to give. */
  get #hasMoved(): boolean {
    const { outbox } = this.session;
    if (outbox.valuesPassed !== this.#values) return true;
    return outbox.answers !== this.#answers && !outbox.awaitsValues;
  }

  readonly #tick = (): void => {
    this.#idleMs = this.#hasMoved ? 0 : this.#idleMs + CHECK_MS;
    this.#values = this.session.outbox.valuesPassed;
    this.#answers = this.session.outbox.answers;
    this.#timer = this.timers.after(CHECK_MS, this.#tick);
    this.#check();
  };

  readonly #check = (): void => {
    const { session, filters } = this;
    if (session.link !== this.#link || !session.outbox.owesValues(filters)) return this.end();
    const idleMs = this.#hasMoved ? 0 : this.#idleMs;
    if (idleMs >= this.patience[obstacleOf(session)]) this.end();
  };
}

function obstacleOf({ outbox, openRows }: Session): Obstacle {
  if (!outbox.canSend()) return "socket";
  return outbox.isFull && !openRows?.storing && !outbox.awaitsValues ? "window" : "broker";
}
