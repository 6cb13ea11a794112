/** A CONNECT that has been read, and has not yet been served or superseded by a newer one. */
export interface WaitingConnect {
  readonly clientId: string;
  /**
   * True if this CONNECT would resume a session, so that a newer CONNECT may supersede it. All
   * other CONNECTs are always served in order.
   */
  readonly passable: boolean;
}

/** The outcome of the CONNECT that obtained the client id: whether it found an existing session. */
export interface Owned {
  readonly sessionPresent: boolean;
}

interface Queue {
  /** The CONNECTs that have not been served yet, in order of arrival. */
  waiting: WaitingConnect[];
  /** The CONNECTs that stepped aside for a newer one and wait for its outcome. */
  passed: { readonly turn: WaitingConnect; readonly resolve: (outcome: Owned | "again") => void }[];
  /** The arrival sequence number of each CONNECT. */
  readonly order: Map<WaitingConnect, number>;
  /**
   * The most recent CONNECT that obtained the client id while other CONNECTs were still pending.
   */
  owned: (Owned & { readonly order: number }) | undefined;
}

/**
 * Tracks the pending CONNECTs of each client id in order of arrival. A separate lock serves them
 * one at a time. This class decides which of them can be skipped because a newer one will take over
 * the session.
 */
export class ConnectTurns {
  readonly #queues = new Map<string, Queue>();
  #arrivals = 0;

  enter(turn: WaitingConnect): void {
    let queue = this.#queues.get(turn.clientId);
    if (queue === undefined) {
      queue = { waiting: [], passed: [], order: new Map(), owned: undefined };
      this.#queues.set(turn.clientId, queue);
    }
    queue.waiting.push(turn);
    queue.order.set(turn, this.#arrivals++);
  }

  /**
   * Decides what to do with a CONNECT that has acquired the client id's lock.
   * @return "serve" to process it; "pass" if a newer CONNECT is waiting, and the caller must call
   *   `pass` and release the lock; or the outcome of a newer CONNECT that already has the session
   */
  begin(turn: WaitingConnect): "serve" | "pass" | Owned {
    const queue = this.#queues.get(turn.clientId)!;
    queue.waiting = queue.waiting.filter((each) => each !== turn);
    if (!turn.passable) return "serve";
    if (queue.owned !== undefined && queue.owned.order > queue.order.get(turn)!) {
      const { sessionPresent } = queue.owned;
      this.#leave(queue, turn);
      return { sessionPresent };
    }
    return queue.waiting.length > 0 ? "pass" : "serve";
  }

  /**
   * Waits for the outcome of a newer CONNECT. Resolves once that one has the client id, or to
   * "again" if it failed and `turn` must be served after all.
   */
  pass(turn: WaitingConnect): Promise<Owned | "again"> {
    const queue = this.#queues.get(turn.clientId)!;
    return new Promise((resolve) => queue.passed.push({ turn, resolve }));
  }

  /**
   * Records that a CONNECT has been served, and wakes the older CONNECTs that stepped aside for it.
   * `owned` is undefined if it did not obtain the client id.
   */
  end(turn: WaitingConnect, owned: Owned | undefined): void {
    const queue = this.#queues.get(turn.clientId)!;
    const order = queue.order.get(turn)!;
    const { passed } = queue;
    queue.passed = [];
    if (owned !== undefined) queue.owned = { ...owned, order };
    for (const { turn: older, resolve } of passed) {
      if (owned === undefined) {
        queue.waiting.push(older);
        resolve("again");
      } else {
        resolve(owned);
        this.#leave(queue, older);
      }
    }
    this.#leave(queue, turn);
  }

  #leave(queue: Queue, turn: WaitingConnect): void {
    queue.order.delete(turn);
    if (queue.order.size === 0) this.#queues.delete(turn.clientId);
  }
}
