/**
 * Decides when a node is asked for a rebirth. A rebirth makes a node send all its metrics to all its
 * hosts, so each request doubles the wait for the next one. A birth alone does not end that, because
 * it may not cure the fault, as when the table's filter leaves births out.
 */
import type { Clock } from "../platform/time/clock.ts";
import type { Timer, Timers } from "../platform/time/timers.ts";

const SHORTEST_WAIT_MS = 60_000;
const LONGEST_WAIT_MS = 24 * 3_600_000;

/** A birth has cured the fault if no alias has been missed for this long. */
const CURED_AFTER_MS = 3_600_000;

/** Beyond this number, the node that was asked longest ago is forgotten. */
const MOST_NODES = 10_000;

interface AskedNode {
  /** The time of the last request, or of the first miss before it. */
  since: number;
  missedAt: number;
  /** The wait after the last request. It is 0 before the first. */
  waitMs: number;
  nextWaitMs: number;
  /** True if a birth has come since the last request. */
  isBorn: boolean;
  /** The next request, with the node or device that needs it. Null stands for several. */
  due: { readonly timer: Timer; sender: string | null } | undefined;
}

export class RebirthSchedule {
  /** In the order of `since`. */
  readonly #nodes = new Map<string, AskedNode>();

  /** @param ask sends the request; `waitMs` is the wait for the next one if no birth comes */
  constructor(
    private readonly clock: Pick<Clock, "monotonic">,
    private readonly timers: Timers,
    private readonly ask: (node: string, waitMs: number) => void,
  ) {}

  /** A table has got aliases of `sender`, which is `node` or one of its devices, without a birth. */
  missed(node: string, sender: string): void {
    const now = this.clock.monotonic();
    const state = this.#nodes.get(node) ?? this.#add(node, now);
    if (state === undefined) return;
    if (now - state.missedAt >= CURED_AFTER_MS) this.#startOver(state);
    state.missedAt = now;
    if (state.due === undefined) {
      const fire = () => this.#ask(node, state);
      state.due = { timer: this.timers.after(state.since + state.waitMs - now, fire), sender };
    } else if (state.due.sender !== sender) state.due.sender = null;
  }

  born(node: string, sender: string): void {
    const state = this.#nodes.get(node);
    if (state === undefined) return;
    state.isBorn = true;
    if (sender === node || sender === state.due?.sender) cancel(state);
  }

  /** A miss after a birth and a death is a new fault. A dead node sends a birth when it returns. */
  died(node: string, sender: string): void {
    const state = this.#nodes.get(node);
    if (state === undefined) return;
    this.#startOver(state);
    if (sender === node) cancel(state);
  }

  /** Cancels the requests that are due. The waits stay. */
  pause(): void {
    for (const state of this.#nodes.values()) cancel(state);
  }

  #startOver(state: AskedNode): void {
    if (!state.isBorn) return;
    state.waitMs = Math.min(state.waitMs, SHORTEST_WAIT_MS);
    state.nextWaitMs = SHORTEST_WAIT_MS;
  }

  #add(node: string, now: number): AskedNode | undefined {
    if (this.#nodes.size >= MOST_NODES) {
      const [[oldest, state]] = this.#nodes;
      // A node that is forgotten too soon could be asked twice in a minute.
      if (now - state.since < SHORTEST_WAIT_MS) return undefined;
      cancel(state);
      this.#nodes.delete(oldest);
    }
    const state = {
      since: now,
      missedAt: now,
      waitMs: 0,
      nextWaitMs: SHORTEST_WAIT_MS,
      isBorn: false,
      due: undefined,
    };
    this.#nodes.set(node, state);
    return state;
  }

  #ask(node: string, state: AskedNode): void {
    state.due = undefined;
    state.isBorn = false;
    state.since = this.clock.monotonic();
    state.waitMs = state.nextWaitMs;
    state.nextWaitMs = Math.min(2 * state.waitMs, LONGEST_WAIT_MS);
    this.#nodes.delete(node);
    this.#nodes.set(node, state);
    this.ask(node, state.waitMs);
  }
}

function cancel(state: AskedNode): void {
  state.due?.timer.cancel();
  state.due = undefined;
}
