import { Pace } from "../../../platform/async/pace.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import type { Job, QueueStore } from "../../../storage/contract.ts";
import type { BorrowedMessage, Offset } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import { expiresAt } from "../../session/delivery.ts";

/** One time is kept for so many offsets, so that a long backlog needs little memory and few reads. */
const STRETCH = 256;
const READ_BYTES = 256 * 1024;
const PAUSE_MS = 1_000;

/** The jobs of an earlier run are read only after the start, when workers have taken what they can. */
const FIRST_LOOK_MS = 5_000;

interface ExpiryOwner {
  readonly store: QueueStore;
  /** Jobs that a worker has are left alone, because their expiry is checked when they come back. */
  move(jobs: readonly Job[]): Promise<void>;
  failed(error: unknown): void;
}

/**
 * Finds the waiting jobs whose publisher's expiry has passed, also if no worker asks for them. A
 * delivery does not rely on it. Times are monotonic.
 */
export class JobExpiries {
  /** The earliest expiry in each stretch of offsets. Its job may have been finished since. */
  readonly #due = new Map<number, number>();
  /** The jobs from `from` to `end` are of an earlier run, and have not been read yet. */
  readonly #unread: { from: Offset; readonly end: Offset };
  #timer: Timer | undefined;
  #timerAt = Infinity;
  #running: Promise<void> | undefined;
  #stopped = false;

  constructor(private readonly owner: ExpiryOwner, private readonly context: Context) {
    const { store } = owner;
    this.#unread = { from: 0, end: store.depth() > 0 ? store.next() : 0 };
    if (this.#unread.end > 0) this.#lookAt(context.clock.monotonic() + FIRST_LOOK_MS);
  }

  add(offset: Offset, message: BorrowedMessage): void {
    if (message.properties.messageExpiry === undefined) return;
    const at = expiresAt(message, this.context.clock, true);
    this.#note(offset, at);
    this.#lookAt(this.#isMostlyFinished ? 0 : at);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  /** Then all stretches are read, so that those of finished jobs with a long life do not pile up. */
  get #isMostlyFinished(): boolean {
    return this.#due.size > 2 * this.owner.store.depth() + STRETCH;
  }

  #note(offset: Offset, at: number): void {
    const stretch = Math.floor(offset / STRETCH);
    if (at < (this.#due.get(stretch) ?? Infinity)) this.#due.set(stretch, at);
  }

  #lookAt(at: number): void {
    if (at >= this.#timerAt || this.#running !== undefined || this.#stopped) return;
    this.#timer?.cancel();
    this.#timerAt = at;
    const { clock, timers } = this.context;
    this.#timer = timers.after(Math.max(PAUSE_MS, at - clock.monotonic()), () => {
      this.#timerAt = Infinity;
      this.#running = this.#look().catch((error) => this.owner.failed(error)).finally(() => {
        this.#running = undefined;
        const isRead = this.#unread.from >= this.#unread.end;
        this.#lookAt(this.#due.values().reduce((a, b) => Math.min(a, b), isRead ? Infinity : 0));
      });
    });
  }

  async #look(): Promise<void> {
    const { clock } = this.context;
    const pace = new Pace(clock);
    const unread = this.#unread;
    while (unread.from < unread.end && !this.#stopped) {
      unread.from = await this.#readPage(unread.from, unread.end);
      await pace.yieldIfDue();
    }
    const until = this.#isMostlyFinished ? Infinity : clock.monotonic();
    for (const [stretch, at] of [...this.#due]) {
      if (at > until) continue;
      this.#due.delete(stretch);
      const end = (stretch + 1) * STRETCH;
      try {
        for (let from = end - STRETCH; from < end && !this.#stopped; await pace.yieldIfDue()) {
          from = await this.#readPage(from, end);
        }
      } catch (error) {
        this.#note(end - 1, at);
        throw error;
      }
    }
  }

  /** Moves the expired jobs of one read, notes when the others expire, and returns where to go on. */
  async #readPage(from: Offset, end: Offset): Promise<Offset> {
    const { owner, context: { clock } } = this;
    if (owner.store.depth() === 0) return end;
    const jobs = await owner.store.read(from, Math.min(STRETCH, end - from), READ_BYTES);
    const expired: Job[] = [];
    for (const job of jobs) {
      if (job.offset >= end) break;
      const at = expiresAt(job.message, clock, true);
      if (at <= clock.monotonic()) expired.push(job);
      else this.#note(job.offset, at);
    }
    await owner.move(expired);
    return (jobs.at(-1)?.offset ?? end) + 1;
  }
}
