import type { Limits } from "../config/configuration.ts";
import type { Timers } from "../platform/time/timers.ts";
import type { Message, Offset } from "../storage/record.ts";
import { CUT_TO, type RoomBudget } from "./room/budget.ts";
import { largestOf } from "./room/cutting.ts";
import type { Loan } from "./room/loan.ts";

/**
 * How many bytes a slow client may have to read before the broker sees any progress on its socket.
 *
 * When the kernel's send buffer is full, the broker sees nothing until the socket is writable
 * again. On Linux, a third of the buffer must be free for that. The buffer can grow to 4 MiB, and a
 * third of that is rounded up to 2 MiB here.
 */
export const UNSEEN_BYTES = 2 * 1024 * 1024;

/**
 * Returns the time in ms that the slowest supported client needs to read `bytes` from the kernel's
 * socket buffers. `slowestReader` is that client's speed in bytes per second.
 */
export function readingMs(bytes: number, slowestReader: number | undefined): number {
  return slowestReader === undefined ? 0 : 1_000 * Math.min(bytes, UNSEEN_BYTES) / slowestReader;
}

/**
 * The estimated memory overhead of a queued message, in bytes. It is counted once, however many
 * delivery queues contain the message.
 */
const MESSAGE_BYTES = 256;
export const PLACE_BYTES = 80;

export type BurstKey = Message | Offset;

/**
 * The burst buffer, which keeps publishers from being slowed down. Its size is `limits.burst_bytes`.
 * A full queue may use it while its client keeps reading. A message in several queues counts once.
 */
export class Bursts {
  readonly users = new Set<Loan>();
  readonly #waiters = new Map<BurstKey, number>();
  #bytes = 0;
  /** A stop closes the connections itself, so it must not take their silence for a stall. */
  stopping = false;

  constructor(readonly limits: Limits, readonly timers: Timers, readonly room: RoomBudget) {}

  get bytes(): number {
    return this.#bytes;
  }

  count(key: BurstKey, bytes: number, by: 1 | -1): void {
    const before = this.#waiters.get(key) ?? 0;
    if (before + by === 0) this.#waiters.delete(key);
    else this.#waiters.set(key, before + by);
    const alone = before === 0 || before + by === 0;
    this.#bytes += by * (PLACE_BYTES + (alone ? bytes + MESSAGE_BYTES : 0));
  }

  /** Cuts the queues that use most of the buffer, until it is back within its size. */
  makeRoom(): void {
    while (this.#bytes > this.limits.burstBytes) {
      const most = CUT_TO * largestOf(this.users, ({ inBurstBuffer }) => inBurstBuffer);
      for (const queue of this.users) queue.shrinkBurst(most);
    }
  }
}
