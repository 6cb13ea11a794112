import type { Priority } from "../../contract.ts";
import { Fifo } from "../../../platform/collections/fifo.ts";
import type { OperationOutcome, Write } from "../requests/messages.ts";

const WRITES_PER_GROUP = 8;
/**
 * The maximum number of consecutive write batches of one priority. After that, a lower priority
 * gets one batch, so that it does not starve.
 */
const TURNS_IN_A_ROW = 4;
/**
 * The backlog limit for the session writes of disconnected clients. When this many are queued, they
 * get more priority: every second batch is used for them. These writes must not pile up, because
 * each one keeps a closed connection in memory.
 */
const MANY_DEPARTED = 512;

export interface QueuedWrite {
  readonly write: Write;
  /**
   * The client whose session the write changes. Undefined if no client can be waiting for the
   * write.
   */
  readonly clientId: string | undefined;
  /** `outcome` is undefined if the database's write connection has stopped. */
  answered(outcome: OperationOutcome | undefined): void;
  /** The priority at which the write is queued, or undefined while it runs. */
  waitsAs?: Priority;
}

/**
 * Queues the writes of session state at three priorities, and chooses the next batch to write.
 * While a client waits for a reply, its queued and future writes can be raised to the highest
 * priority.
 */
export class SessionWriteQueue {
  #lists: Record<Priority, Fifo<QueuedWrite>> = {
    answering: new Fifo(),
    departed: new Fifo(),
    connected: new Fifo(),
  };
  #counts: Record<Priority, number> = { answering: 0, departed: 0, connected: 0 };
  /** The number of replies that each client waits for. Its writes get the highest priority. */
  #raised = new Map<string, number>();
  /** The queued session writes of lower priority, by client id. */
  #movable = new Map<string, Set<QueuedWrite>>();
  #answeringInARow = 0;
  #departedInARow = 0;

  get waiting(): number {
    return this.#counts.answering + this.#counts.departed + this.#counts.connected;
  }

  push(queued: QueuedWrite, priority: Priority): void {
    this.#lists[this.#place(queued, priority)].push(queued);
  }

  putBack(left: readonly QueuedWrite[], priority: Priority): void {
    const byPlace: Record<Priority, QueuedWrite[]> = { answering: [], departed: [], connected: [] };
    for (const queued of left) byPlace[this.#place(queued, priority)].push(queued);
    for (const place of ["answering", "departed", "connected"] as const) {
      if (byPlace[place].length > 0) this.#lists[place].unshift(byPlace[place]);
    }
  }

  next(
    most = WRITES_PER_GROUP,
  ): { readonly group: QueuedWrite[]; readonly priority: Priority } | undefined {
    const priority = this.#choose();
    if (priority === undefined) return undefined;
    const list = this.#lists[priority];
    const group: QueuedWrite[] = [];
    while (group.length < most && this.#counts[priority] > 0) {
      const queued = list.shift()!;
      // Skip the stale list entry of a write that `raisePriority` has moved to a higher priority.
      if (queued.waitsAs !== priority) continue;
      this.#leave(queued);
      group.push(queued);
    }
    return { group, priority };
  }

  raisePriority(clientId: string): void {
    this.#raised.set(clientId, (this.#raised.get(clientId) ?? 0) + 1);
    const movable = this.#movable.get(clientId);
    if (movable === undefined) return;
    for (const queued of [...movable]) {
      this.#leave(queued);
      this.push(queued, "answering");
    }
  }

  restorePriority(clientId: string): void {
    const calls = (this.#raised.get(clientId) ?? 0) - 1;
    if (calls > 0) this.#raised.set(clientId, calls);
    else this.#raised.delete(clientId);
  }

  #choose(): Priority | undefined {
    const { answering, departed, connected } = this.#counts;
    const others = departed + connected;
    const mostInARow = departed >= MANY_DEPARTED ? 1 : TURNS_IN_A_ROW;
    if (answering > 0 && (others === 0 || this.#answeringInARow < mostInARow)) {
      this.#answeringInARow = others === 0 ? 0 : this.#answeringInARow + 1;
      return "answering";
    }
    if (others === 0) return undefined;
    this.#answeringInARow = 0;
    if (departed > 0 && (connected === 0 || this.#departedInARow < TURNS_IN_A_ROW)) {
      this.#departedInARow = connected === 0 ? 0 : this.#departedInARow + 1;
      return "departed";
    }
    this.#departedInARow = 0;
    return "connected";
  }

  #place(queued: QueuedWrite, priority: Priority): Priority {
    const { clientId } = queued;
    const place = clientId !== undefined && this.#raised.has(clientId) ? "answering" : priority;
    queued.waitsAs = place;
    this.#counts[place]++;
    if (clientId !== undefined && place !== "answering") {
      let movable = this.#movable.get(clientId);
      if (movable === undefined) this.#movable.set(clientId, movable = new Set());
      movable.add(queued);
    }
    return place;
  }

  #leave(queued: QueuedWrite): void {
    const { clientId, waitsAs } = queued;
    this.#counts[waitsAs!]--;
    queued.waitsAs = undefined;
    if (clientId === undefined || waitsAs === "answering") return;
    const movable = this.#movable.get(clientId)!;
    movable.delete(queued);
    if (movable.size === 0) this.#movable.delete(clientId);
  }
}
