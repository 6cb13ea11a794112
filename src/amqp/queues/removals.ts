import type { AckDrain, Flushable } from "../../broker/drain.ts";
import { type AmqpStore, type Fate, MESSAGES_PER_REMOVAL } from "../../storage/contract/amqp.ts";
import type { Priority } from "../../storage/contract.ts";

/** This many waiting removals are written at once, without waiting for the commit interval. */
const ENOUGH = 4 * MESSAGES_PER_REMOVAL;

/**
 * Batches the deletions and updates of stored messages after acknowledgements, rejections and
 * requeues. A batch is written after at most `broker.session.ack_commit_interval`, or earlier if a
 * caller waits for it.
 */
export class Removals implements Flushable {
  readonly label = "settled AMQP messages";
  readonly #queues: number[] = [];
  readonly #seqs: number[] = [];
  readonly #fates: Fate[] = [];
  /** The number of changes queued since the start, which serves as the argument of `gone()`. */
  added = 0;
  #written = 0;
  #writing: Promise<void> | undefined;

  /** `freed` is called after each commit, because storage may have free space again. */
  constructor(
    private readonly store: AmqpStore,
    private readonly drain: AckDrain,
    private readonly freed: () => void,
  ) {}

  get dirty(): boolean {
    return this.#written < this.added;
  }

  add(queue: number, seq: number, fate: Fate): void {
    if (!this.dirty) this.drain.add(this);
    this.#queues.push(queue);
    this.#seqs.push(seq);
    this.#fates.push(fate);
    if (++this.added - this.#written < ENOUGH || this.#writing !== undefined) return;
    // If the write fails, `AckDrain` retries it and reports further failures.
    this.flush("connected").catch(() => this.drain.add(this));
  }

  /**
   * Waits until the first `count` changes are stored, or returns undefined if they already are.
   * Rejects with a StorageFailure.
   */
  gone(count: number): Promise<void> | undefined {
    return this.#written >= count
      ? undefined
      : this.flush("answering").then(() => this.gone(count));
  }

  /** If a write is already in progress, returns the promise of that write. */
  flush(priority: Priority): Promise<void> {
    return this.#writing ??= this.#writeAll(priority).finally(() => this.#writing = undefined);
  }

  async #writeAll(priority: Priority): Promise<void> {
    const lists = [this.#queues, this.#seqs, this.#fates];
    const count = this.#queues.length;
    let done = 0;
    try {
      while (done < count) {
        const [queues, seqs, fates] = lists.map((list) =>
          list.slice(done, done + MESSAGES_PER_REMOVAL)
        );
        await this.store.settle({ queues, seqs, fates, copies: [] }, priority === "answering");
        done += queues.length;
        this.#written += queues.length;
        this.freed();
      }
    } finally {
      for (const list of lists) list.splice(0, done);
    }
  }
}
