import { setImmediate } from "node:timers";
import type { BelowFloor, Selection } from "../../contract.ts";
import type { Wanted } from "../../index/selector.ts";

/** The maximum number of reads in one request to a worker. */
const MOST_TOGETHER = 128;

type MatchingPage = Selection | BelowFloor;
type Asked = PromiseWithResolvers<MatchingPage> & { readonly wanted: Wanted };

/**
 * Batches the filtered reads of one channel. Reads that arrive during a request share the next
 * request. When many devices reconnect, each reads only a record or two, and the round trip to a
 * worker costs more than the search.
 */
export class MatchingReads {
  readonly #waiting: Asked[] = [];
  #running = false;

  /** @param ask runs the first read, and as many of the following reads as fit its work limit */
  constructor(
    private readonly ask: (reads: readonly Wanted[]) => Promise<readonly MatchingPage[]>,
  ) {}

  read(wanted: Wanted): Promise<MatchingPage> {
    const asked = { wanted, ...Promise.withResolvers<MatchingPage>() };
    this.#waiting.push(asked);
    if (!this.#running) {
      this.#running = true;
      setImmediate(() => void this.#run());
    }
    return asked.promise;
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) await this.#together(this.#waiting.splice(0, MOST_TOGETHER));
    this.#running = false;
  }

  /**
   * Runs a batch of reads. The unanswered reads are split in half and sent again. This spreads slow
   * reads over the workers and isolates a read that fails.
   */
  async #together(group: Asked[]): Promise<void> {
    try {
      for (const found of await this.ask(group.map(({ wanted }) => wanted))) {
        group.shift()!.resolve(found);
      }
    } catch (error) {
      if (group.length === 1) return group[0].reject(error);
    }
    for (const half of [group.splice(0, group.length >> 1), group]) {
      if (half.length > 0) void this.#together(half);
    }
  }
}
