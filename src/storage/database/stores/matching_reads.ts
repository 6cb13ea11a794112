import { setImmediate } from "node:timers";
import type { BelowFloor, Selection } from "../../contract.ts";
import type { Wanted } from "../../index/selector.ts";

/** Reads of one request. */
const MOST_TOGETHER = 128;

type MatchingPage = Selection | BelowFloor;
type Asked = PromiseWithResolvers<MatchingPage> & { readonly wanted: Wanted };

/**
 * Reads by filters of one channel. Those that come while a request is under way share the next one: a fleet
 * that returns asks for a record or two each, and the way to a worker costs more than finding them.
 */
export class MatchingReads {
  readonly #waiting: Asked[] = [];
  #running = false;

  /** @param ask answers the first of the reads, and as many more as little work finds */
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

  /** What is left goes on in halves: long reads spread over the workers, and a failure finds its own read. */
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
