/**
 * Remembers the topic filters whose data an operator has deleted. A deletion must leave no topic behind,
 * so only a hash of each filter and the places of its wildcards are kept.
 */
import { untilItWorks } from "../../platform/async/retry.ts";
import { errorText } from "../../platform/log/log.ts";
import type { Provider } from "../../storage/contract.ts";
import { ERASED_FILTERS } from "../../storage/notes/bridge_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Context } from "../context.ts";
import { shortHash } from "./progress_format.ts";

const TOPIC = "filters";
const MOST_FILTERS = { inMemory: 10_000, stored: 256 };

type ErasedFilter = NoteOf<typeof ERASED_FILTERS>[number] & {
  /** Its place among the deletions since the start, or 0 for an earlier one. */
  readonly number: number;
};

export class ErasedFilters {
  /** The number of deletions since the start. */
  count = 0;
  /** By hash, oldest first. */
  readonly #filters = new Map<string, ErasedFilter>();
  readonly #wildcards = new Set<string>();

  constructor(private readonly provider: Provider, private readonly context: Context) {}

  get size(): number {
    return this.#filters.size;
  }

  /** A storage failure is logged, and the next call tries again. */
  readonly start = untilItWorks(() => this.#open(), (error) => this.#failed(error));

  async #open(): Promise<void> {
    const notes = await NoteStore.open(this.provider, ERASED_FILTERS);
    for (const filter of await notes.read(TOPIC) ?? []) {
      if (!this.#filters.has(filter.hash)) this.#remember({ ...filter, number: 0 });
    }
  }

  /** The data is gone even if the note cannot be stored, so that is only logged. */
  async add(filter: string, receipts: ErasedFilter["receipts"]): Promise<void> {
    const wildcards = filter.replace(/[^/+#]/g, "");
    this.#remember({ wildcards, hash: shortHash(filter), receipts, number: ++this.count });
    // After a restart, only a receipt can name a deleted record.
    if (Object.keys(receipts).length > 0) await this.#store().catch((error) => this.#failed(error));
  }

  /** Returns the last deletion of each filter that matches `topic`. */
  matching(topic: string): ErasedFilter[] {
    const levels = topic.split("/");
    return [...this.#wildcards].flatMap((wildcards) => {
      const wild = wildcards.split("/");
      const fits = wild.at(-1) === "#"
        ? levels.length >= wild.length - 1
        : levels.length === wild.length;
      const filter = wild.map((level, at) => level || levels[at]).join("/");
      return fits && this.#filters.get(shortHash(filter)) || [];
    });
  }

  #remember(filter: ErasedFilter): void {
    const filters = this.#filters;
    filters.delete(filter.hash);
    filters.set(filter.hash, filter);
    this.#wildcards.add(filter.wildcards);
    if (filters.size > MOST_FILTERS.inMemory) filters.delete(filters.keys().next().value!);
  }

  async #store(): Promise<void> {
    const newest = [...this.#filters.values()].slice(-MOST_FILTERS.stored);
    const note = newest.map(({ number: _, ...filter }) => filter);
    const notes = new NoteStore(this.provider, ERASED_FILTERS);
    await notes.writeWithReserve(TOPIC, note, this.context.clock.wall());
  }

  #failed(error: unknown): void {
    const fields = { error: errorText(error) };
    this.context.log.warn("a bridge cannot check for repeated messages", fields);
  }
}
