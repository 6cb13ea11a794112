import type { Configuration } from "../../../config/configuration.ts";
import type { Provider } from "../../../storage/contract.ts";
import {
  PLACED_READER,
  REFUSED_PROGRESS,
  TAIL_FILTERS,
  userTopicOf,
} from "../../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import { READER_NOTES } from "../../../storage/notes/rows.ts";
import { hasEarlierStore } from "../../../storage/opening/earlier_store.ts";
import { covers, intersects } from "../../../topics/filter.ts";
import type { AckDrain } from "../../drain.ts";
import type { Routes } from "../../routes.ts";
import type { Channel } from "../channel.ts";
import { CachedNotes } from "./cached_notes.ts";

const FILTERS = "filters";

/** Without `reader`, it returns the beginning that the topics of all the channel's readers have. */
export function readerTopic(kind: "placed" | "progress", channel: string, reader?: string): string {
  const digest = reader === undefined ? "" : userTopicOf(reader);
  return `${kind}/${encodeURIComponent(channel)}/${digest}`;
}

/** Holds one provider's notes about the readers of `append` channels, also of those that are not configured. */
export class ReaderNotes {
  readonly placed: CachedNotes<NoteOf<typeof PLACED_READER>>;
  readonly progress: CachedNotes<NoteOf<typeof REFUSED_PROGRESS>>;
  readonly #filters: CachedNotes<NoteOf<typeof TAIL_FILTERS>>;

  constructor(private readonly provider: Provider, drain: AckDrain) {
    const label = `the notes on readers in ${provider.name}`;
    this.placed = new CachedNotes(label, provider, PLACED_READER, drain);
    this.progress = new CachedNotes(label, provider, REFUSED_PROGRESS, drain);
    this.#filters = new CachedNotes(label, provider, TAIL_FILTERS, drain);
  }

  /** @throws StorageFailure */
  async load(storage: Configuration["storage"]): Promise<void> {
    if (!hasEarlierStore(this.provider, storage, READER_NOTES)) return;
    await this.placed.load("placed/#");
    await this.progress.load("progress/#");
    await this.#filters.load(FILTERS);
  }

  /** Call it when the reader's position is deleted. */
  forget(channel: string, reader: string): void {
    for (const kind of ["placed", "progress"] as const) {
      if (!this[kind].isEmpty) this[kind].set(readerTopic(kind, channel, reader), undefined);
    }
  }

  /** Returns filters for the topics that this start has given the channel, as far as that is known. */
  gainedFilters(name: string, routes: Routes<Channel>): string[] {
    const all = this.#filters.get(FILTERS);
    if (all === undefined) return [];
    const before = all.find(({ channel }) => channel === name) ?? { own: [], ceded: [] };
    const now = reachOf(name, routes);
    return [...uncovered(now.own, before.own), ...uncovered(before.ceded, now.ceded)];
  }

  /** Stores the filters that are in force. A failed write is logged and retried. */
  async storeFilters(routes: Routes<Channel>): Promise<void> {
    const all = [...routes.placements()].flatMap(({ channel }) =>
      channel.provider === this.provider && channel.kind === "append" &&
        channel.policy.start === "tail"
        ? reachOf(channel.name, routes)
        : []
    );
    // A site that has never had such a channel needs no store for this note.
    if (all.length === 0 && this.#filters.isEmpty) return;
    this.#filters.set(FILTERS, all);
    await this.#filters.store();
  }
}

function reachOf(channel: string, routes: Routes<Channel>) {
  const own = routes.placement(channel)!.filters;
  const ceded = [...routes.placements()].flatMap(({ filters }) => filters).filter((other) =>
    own.some((claim) => intersects(claim, other) && !covers(other, claim))
  );
  return { channel, own, ceded };
}

function uncovered(filters: readonly string[], by: readonly string[]): string[] {
  return filters.filter((filter) => !by.some((other) => covers(other, filter)));
}
