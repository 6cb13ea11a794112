import { memory, NO_MEMORY, type Reservation } from "../../platform/memory/account.ts";
import type { Timer, Timers } from "../../platform/timers.ts";
import { AMQP_MESSAGES, AMQP_UNFINISHED } from "../memory_use.ts";
import { memoryToStore } from "../../broker/memory_use.ts";
import type { Provider } from "../../storage/contract.ts";

/** The interval at which a blocked connection checks whether there is memory again. */
const CHECK_MS = 100;

/**
 * How long a large message may wait for memory before it is refused, in units of `CHECK_MS`. The
 * limit `behindOthers` applies while other large messages are in progress. It is longer than
 * `alone`, because those messages will free their memory.
 */
const MOST_CHECKS = { alone: 30, behindOthers: 600 };

/** A large message that has partly arrived, and the memory that is reserved for it. */
export interface LargeContent {
  readonly bytes: number;
  /**
   * The number of bytes of the message that have arrived so far. The broker's measured memory use
   * already includes them.
   */
  arrived: number;
  reservation: Reservation | undefined;
}

/**
 * The fields and methods of an AMQP connection that are needed to slow it down when memory is
 * short.
 */
export interface PacedConnection {
  readonly name: string;
  /** The storage backend for the connection's messages. */
  readonly provider: Provider;
  /**
   * Sends connection.blocked with `reason`. If `reason` is undefined, sends connection.unblocked.
   */
  tell(reason: string | undefined): void;
  /**
   * Wakes the connection's paused read loop, which then checks again whether it may read from the
   * socket.
   */
  wake(): void;
  /** Closes the connection for lack of memory. */
  refuse(): void;
}

/**
 * Slows down one AMQP connection while the broker is near its memory limit.
 *
 * - The broker pauses between socket reads if the client sends much data.
 * - A large message is read only after memory is reserved for it.
 * - The client gets connection.blocked while it publishes to one of the queues that use the most
 *   memory.
 */
export class MemoryPace {
  #rest: { readonly timer: Timer; end(): void } | undefined;
  #checkTimer: Timer | undefined;
  /**
   * Why this connection is blocked for lack of memory:
   *
   * - A queue name: the connection has published to that queue, which uses much memory.
   * - The empty string: the broker's whole memory is full.
   * - undefined: the connection is not blocked for either reason.
   */
  #feeds: string | undefined;
  /** The large incoming messages that are waiting until memory can be reserved for them. */
  readonly #waiting = new Set<LargeContent>();
  readonly #reservations = new Set<Reservation>();
  #checks = 0;
  #checksAlone = 0;

  constructor(private readonly connection: PacedConnection, private readonly timers: Timers) {}

  /**
   * Counts the bytes of one socket read. If the broker is near its memory limit, it may return a
   * promise. The connection must wait for that promise before it decodes the bytes.
   */
  read(bytes: number): Promise<void> | undefined {
    const restMs = memory.restAfter(bytes);
    if (restMs === 0) return undefined;
    return new Promise((end) => this.#rest = { end, timer: this.timers.after(restMs, end) });
  }

  /** Whether reading must pause because a large message waits for memory. */
  get waits(): boolean {
    return this.#waiting.size > 0;
  }

  /**
   * Whether the connection is blocked because the broker is short of memory. Normally, only
   * connections that publish to a queue with high memory use are blocked. When memory is full, any
   * connection can be blocked.
   */
  get blocked(): boolean {
    if (memory.full) this.feeds("");
    return this.#feeds !== undefined;
  }

  /** Records that the connection has published to a queue that uses much memory. */
  feeds(queue: string): void {
    this.#feeds = queue || (this.#feeds ?? "");
    this.#block();
  }

  /**
   * Reserves memory for a large incoming message. If there is not enough memory, the connection
   * stops reading until there is.
   *
   * A reservation is not a guarantee: other clients can still fill the memory while the message
   * arrives. So call this method again for each frame of the message. If the message no longer
   * fits, it gives up its reservation and waits for a new one.
   */
  reserve(content: LargeContent): void {
    if (this.#waiting.has(content)) return;
    if (content.reservation !== undefined) {
      if (memory.fits(...this.#stillNeeded(content))) return;
      content.reservation.release();
      content.reservation = undefined;
    }
    if (this.#reserveFor(content)) return;
    this.#waiting.add(content);
    this.#block();
  }

  /**
   * Removes a large message from the list of those that wait for memory. Called when the message is
   * complete or discarded.
   */
  forget(content: LargeContent): void {
    if (this.#waiting.delete(content)) this.connection.wake();
  }

  #stillNeeded({ bytes, arrived }: LargeContent): [all: number, onHeap: number] {
    const { all, onHeap } = memoryToStore(this.connection.provider, bytes);
    return [all - arrived, onHeap];
  }

  #reserveFor(content: LargeContent): boolean {
    const [all, onHeap] = this.#stillNeeded(content);
    // Waiting is no refusal, so the room is checked before it is asked for.
    if (memory.hasRoom(all, onHeap)) content.reservation = this.reserveNow(all, onHeap);
    return content.reservation !== undefined;
  }

  /**
   * Reserves `bytes` of memory for this connection, without waiting. Returns undefined if not
   * enough memory is free.
   * @param onHeap the part of `bytes` that is on the JavaScript heap
   */
  reserveNow(bytes: number, onHeap: number): Reservation | undefined {
    const { name } = this.connection;
    const reservation = memory.reserve(AMQP_UNFINISHED, bytes, "client", name, onHeap);
    if (reservation === undefined) return undefined;
    this.#reservations.add(reservation);
    return {
      release: () => {
        this.#reservations.delete(reservation);
        reservation.release();
      },
    };
  }

  /**
   * Whether this connection has reserved memory, either for a large message or for a transaction
   * commit.
   */
  get reserving(): boolean {
    return this.#reservations.size > 0;
  }

  #block(): void {
    if (this.#checkTimer !== undefined) return;
    this.connection.tell(NO_MEMORY);
    this.#checks = this.#checksAlone = 0;
    this.#checkLater();
  }

  #checkLater(): void {
    this.#checkTimer = this.timers.after(CHECK_MS, () => this.#check());
  }

  #check(): void {
    for (const content of this.#waiting) {
      if (this.#reserveFor(content)) this.#waiting.delete(content);
    }
    const queue = this.#feeds;
    if (queue !== undefined && !memory.full && !memory.isLarge(AMQP_MESSAGES, "queue", queue)) {
      this.#feeds = undefined;
    }
    const { waits } = this;
    this.#checks = waits ? this.#checks + 1 : 0;
    this.#checksAlone = waits && !memory.reserving ? this.#checksAlone + 1 : 0;
    if (this.#checks > MOST_CHECKS.behindOthers || this.#checksAlone > MOST_CHECKS.alone) {
      return this.connection.refuse();
    }
    if (this.#feeds !== undefined || this.#waiting.size > 0) this.#checkLater();
    else {
      this.#checkTimer = undefined;
      this.connection.tell(undefined);
    }
    this.connection.wake();
  }

  /** Stops all waits and gives reserved memory back. Call it when the connection closes. */
  stop(): void {
    this.#rest?.timer.cancel();
    this.#rest?.end();
    this.#checkTimer?.cancel();
    this.#feeds = undefined;
    this.#waiting.clear();
    for (const reservation of this.#reservations) reservation.release();
  }
}
