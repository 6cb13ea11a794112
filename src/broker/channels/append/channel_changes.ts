import type { Configuration } from "../../../config/configuration.ts";
import { toMilliseconds } from "../../../platform/time/clock.ts";
import type { ClockStep } from "../../../platform/time/stepping_clock.ts";
import type { Provider } from "../../../storage/contract.ts";
import { PLACEMENTS, TAIL_FILTERS } from "../../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import { READER_NOTES } from "../../../storage/notes/rows.ts";
import { hasEarlierStore } from "../../../storage/opening/earlier_store.ts";
import { covers, intersects } from "../../../topics/filter.ts";
import type { AckDrain } from "../../drain.ts";
import type { Routes } from "../../routes.ts";
import type { Channel } from "../channel.ts";
import { CachedNotes } from "./cached_notes.ts";

const FILTERS = "filters";

/**
 * Remembers which topics the configuration has given to `append` channels, and when. The notes are stored
 * with the sessions, since a channel's own provider may forget everything at a restart.
 */
export class ChannelChanges {
  readonly placements: CachedNotes<NoteOf<typeof PLACEMENTS>>;
  readonly #filters: CachedNotes<NoteOf<typeof TAIL_FILTERS>>;
  /** The other providers in which no position outlasts a restart. */
  readonly #forgetful = new Set<string>();
  /** The placements of earlier runs, whose times a step of the clock does not move. */
  #earlier = new Set<object>();

  /** @param provider the one that stores the sessions */
  constructor(private readonly provider: Provider, drain: AckDrain) {
    const label = `the notes on changed channels in ${provider.name}`;
    this.placements = new CachedNotes(label, provider, PLACEMENTS, drain);
    this.#filters = new CachedNotes(label, provider, TAIL_FILTERS, drain);
  }

  /** @throws StorageFailure */
  async load(storage: Configuration["storage"]): Promise<void> {
    for (const [name, settings] of storage.providers) {
      if (settings.type !== "memory" || settings.snapshotDir !== undefined) continue;
      if (name !== this.provider.name) this.#forgetful.add(name);
    }
    if (!hasEarlierStore(this.provider, storage, READER_NOTES)) return;
    await this.placements.load("placements/#");
    await this.#filters.load(FILTERS);
    const { placements } = this;
    this.#earlier = new Set(placements.topics().flatMap((topic) => placements.get(topic)!));
  }

  /** The times at which sessions have left in this run move forward with the clock, so these must too. */
  followStep({ by }: Pick<ClockStep, "by">): void {
    if (by < 0n) return;
    for (const topic of this.placements.topics()) {
      const moved = this.placements.get(topic)!.map((each) =>
        each.at === undefined || this.#earlier.has(each)
          ? each
          : { ...each, at: each.at + toMilliseconds(by) }
      );
      this.placements.set(topic, moved);
    }
  }

  /**
   * Returns filters for the topics that this start has given the channel.
   * @param lacksPositions true if one of its stored subscribers has no position in it
   */
  gainedFilters(channel: Channel, routes: Routes<Channel>, lacksPositions: boolean): string[] {
    const now = reachOf(channel, routes);
    const all = this.#filters.get(FILTERS);
    if (all === undefined) {
      // Without the note, a missing position is the only sign of a change.
      return lacksPositions && !this.#forgetful.has(now.provider) ? [...now.own] : [];
    }
    const before = all.find((each) =>
      each.channel === now.channel && each.provider === now.provider
    );
    if (before === undefined) return [...now.own];
    return [...uncovered(now.own, before.own), ...uncovered(before.ceded, now.ceded)];
  }

  /** Stores the filters that are in force. A failed write is logged and retried. */
  async storeFilters(routes: Routes<Channel>): Promise<void> {
    const all = [...routes.placements()].flatMap(({ channel }) =>
      channel.kind === "append" && channel.policy.start === "tail" ? reachOf(channel, routes) : []
    );
    // Where a missing position will show the first such channel, the note needs no store yet.
    if (all.length === 0 && this.#filters.isEmpty && this.#forgetful.size === 0) return;
    this.#filters.set(FILTERS, all);
    await this.#filters.store();
  }
}

function reachOf({ name, provider }: Channel, routes: Routes<Channel>) {
  const own = routes.placement(name)!.filters;
  const ceded = [...routes.placements()].flatMap(({ filters }) => filters).filter((other) =>
    own.some((claim) => intersects(claim, other) && !covers(other, claim))
  );
  return { channel: name, provider: provider.name, own, ceded };
}

function uncovered(filters: readonly string[], by: readonly string[]): string[] {
  return filters.filter((filter) => !by.some((other) => covers(other, filter)));
}
