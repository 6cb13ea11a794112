import type { ShortRead } from "../../database/requests/ingest_messages.ts";
import type { ReadPool } from "../../database/requests/read_pool.ts";

const READS_A_REQUEST = 64;

type CollectedRead = PromiseWithResolvers<unknown> & { readonly read: ShortRead };

/**
 * Collects the small reads of all rollups and sends them to the writer together. A broker that
 * nobody queries then needs no query thread.
 */
export class BackgroundReads {
  readonly #waiting: CollectedRead[] = [];

  constructor(private readonly pool: Pick<ReadPool, "askWriter">) {}

  /** Resolves to undefined if a query thread must do the read. */
  read<T>(read: ShortRead): Promise<T | undefined> {
    const waiting = { read, ...Promise.withResolvers<unknown>() };
    if (this.#waiting.push(waiting) === 1) setImmediate(() => this.#send());
    return waiting.promise as Promise<T | undefined>;
  }

  async #send(): Promise<void> {
    const round = this.#waiting.slice(0, READS_A_REQUEST);
    const answers: unknown[] = [];
    try {
      while (answers.length < round.length) {
        const reads = round.slice(answers.length).map(({ read }) => read);
        answers.push(...await this.pool.askWriter<unknown[]>({ op: "shortReads", reads }));
      }
      // All go on in the same turn, so that their writes share a commit.
      round.forEach(({ resolve }, i) => resolve(answers[i]));
    } catch (error) {
      for (const { reject } of round) reject(error);
    }
    this.#waiting.splice(0, round.length);
    if (this.#waiting.length > 0) void this.#send();
  }
}
