import type { AckDrain, Flushable } from "../../broker/drain.ts";
import { type AmqpStore, type Fate, MESSAGES_PER_REMOVAL } from "../../storage/amqp.ts";
import type { Priority } from "../../storage/contract.ts";

/** Settled messages waiting at which they are written without waiting any longer. */
const ENOUGH = 4 * MESSAGES_PER_REMOVAL;

/**
 * Stored messages that are settled and whose rows go or change: they wait for each other for at most
 * `broker.session.ack_commit_interval`, and for no longer than somebody asks for them.
 */
export class Removals implements Flushable {
  readonly label = "settled AMQP messages";
  readonly #queues: number[] = [];
  readonly #seqs: number[] = [];
  readonly #fates: Fate[] = [];
  /** Messages added, and of those how many are written, in order. */
  added = 0;
  #written = 0;
  #writing: Promise<void> | undefined;

  /** @param freed runs after every removal that was committed */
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
    // The drain tries again, and reports what fails then.
    this.flush("connected").catch(() => this.drain.add(this));
  }

  /**
   * Resolves once the first `mark` messages added are written; undefined when they are.
   * @throws StorageFailure
   */
  gone(mark: number): Promise<void> | undefined {
    return this.#written >= mark ? undefined : this.flush("answering").then(() => this.gone(mark));
  }

  /** Writes all that waits; joins a write under way. */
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
