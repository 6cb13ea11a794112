import type { Timer } from "../../platform/time/timers.ts";
import type { Context } from "../context.ts";
import type { Provider, RETAINED } from "../../storage/contract.ts";

/**
 * Ends the waits that `qos0_commit_interval` allows. A provider's tables and retained messages share
 * one deadline, so that they and the rollups reach the disk with one flush. The rows themselves wait
 * in the provider, which keeps their order and may commit them sooner.
 */
export class WaitingRows {
  /** The tables that got a row under the key since the last wait ended. */
  readonly #tables = new Set<number | typeof RETAINED>();
  #end = Promise.withResolvers<void>();
  #lastEnd: Promise<void> | undefined;
  #deadline = Infinity;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(
    private readonly provider: Provider,
    private readonly context: Pick<Context, "clock" | "timers">,
  ) {}

  /** Notes a new row, whose wait ends within `ms`. Returns false if it may not wait at all. */
  add(table: number | typeof RETAINED, ms: number): boolean {
    if (this.#stopped) return false;
    this.#tables.add(table);
    const deadline = this.context.clock.monotonic() + ms;
    if (deadline >= this.#deadline) return true;
    this.#deadline = deadline;
    this.#timer?.cancel();
    this.#timer = this.context.timers.after(ms, () => void this.commit());
    return true;
  }

  /** Resolves when the wait of a table's rows has ended. Undefined if they do not wait. */
  endOf(table: number): Promise<void> | undefined {
    return this.#tables.has(table) ? this.#end.promise : undefined;
  }

  /**
   * Resolves when the rows that wait now, in `table` or in any table, are stored or have failed.
   * Call it before you read a table for somebody.
   */
  async commit(table?: number): Promise<void> {
    if (table === undefined ? this.#tables.size > 0 : this.#tables.has(table)) {
      this.#tables.clear();
      this.#timer?.cancel();
      this.#deadline = Infinity;
      this.#lastEnd = this.provider.commitDeferred?.();
      this.#end.resolve(this.#lastEnd);
      this.#end = Promise.withResolvers();
    }
    await this.#lastEnd;
  }

  /** Later rows do not wait. */
  stop(): void {
    this.#stopped = true;
    void this.commit();
  }
}
