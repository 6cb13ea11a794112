/**
 * The channels that have left the configuration while their data is still stored. An operator can
 * erase topics from them and drop them. They are never routed, read by clients or swept.
 */
import type { ChannelConfiguration } from "../../../config/configuration.ts";
import { Serial } from "../../../platform/async/serial.ts";
import { errorText } from "../../../platform/log/log.ts";
import { type ProblemWarning, warning } from "../../../platform/problem.ts";
import type { AppendStore, Provider } from "../../../storage/contract.ts";
import { discardJobs, eraseValues } from "../../../storage/paging/emptying.ts";
import { OPERATIONS_NOTES } from "../../../storage/notes/rows.ts";
import { forgetChannelNotes } from "../../../storage/notes/of_channel.ts";
import { type AnyStore, entriesIn } from "../../../storage/opening/unconfigured.ts";
import { DEAD_LETTER_SUFFIX } from "../../../topics/dead_letter.ts";
import { matches } from "../../../topics/filter.ts";
import { type OffsetRanges, sizeOf, unite } from "../../../storage/logs/offset_ranges.ts";
import { type ErasedCounts, eraseRecords } from "../erasing.ts";
import { DeadLetterNotes } from "../queue/dead_letter_notes.ts";
import { type FormerChannel, formerWarning, holdsEntries } from "./description.ts";

export interface SkippedChannel {
  /** Absent if the provider was not read, so that its channels are unknown. */
  readonly channel?: string;
  readonly provider: string;
  readonly reason: string;
}

export class FormerChannels {
  #all: FormerChannel[] = [];
  #unread: readonly SkippedChannel[] = [];
  readonly #work = new Serial();
  /** The channel that is being erased from or dropped. */
  #busy: FormerChannel | undefined;
  /** The channels that the running reload is adding. */
  #returning: readonly ChannelConfiguration[] = [];

  /** @param configured the channels in force, to which a reload adds */
  constructor(
    private readonly providers: ReadonlyMap<string, Provider>,
    private readonly configured: ReadonlyMap<string, ChannelConfiguration>,
  ) {}

  /**
   * @param ofClosed the channels of the providers that are not open
   * @param unread those of these providers that were not read
   * @throws StorageFailure
   */
  async load(ofClosed: readonly FormerChannel[], unread: readonly SkippedChannel[]): Promise<void> {
    this.#unread = unread;
    this.#all = [...ofClosed];
    for (const [provider, opened] of this.providers) {
      for (const channel of await opened.unconfigured()) this.#all.push({ ...channel, provider });
    }
  }

  /** Includes the empty ones, which still keep their name from another type. */
  get all(): FormerChannel[] {
    return this.#all.filter(({ name, provider }) =>
      this.configured.get(name)?.storage !== provider
    );
  }

  problems(): ProblemWarning[] {
    const byName = Map.groupBy(this.all.filter(holdsEntries), ({ name }) => name);
    return Array.from(byName, ([name, places]) => {
      const sentences = places.map((each) => formerWarning(each, this.configured.values()));
      return warning("former_channel", name, sentences.map((s) => "C" + s.slice(1)).join(". "));
    });
  }

  /**
   * Keeps erasures and drops away from the channels that a reload adds. Call it with no channels
   * once the reload is over.
   * @throws Error if one of them is being changed now
   */
  reserve(channels: readonly ChannelConfiguration[]): void {
    const busy = this.#busy;
    if (busy !== undefined && channels.some((each) => isSame(busy, each))) {
      throw new Error(`data of channel ${busy.name} is being deleted; reload when that is done`);
    }
    this.#returning = channels;
  }

  /**
   * Deletes a channel with all that belongs to it, and returns why not if it cannot.
   * @throws StorageFailure; the drop can then be repeated
   */
  drop({ name, provider }: FormerChannel): Promise<string | undefined> {
    return this.#work.run(async () => {
      const former = this.#all.find((each) => each.name === name && each.provider === provider);
      // An earlier request has dropped it.
      if (former === undefined) return undefined;
      const obstacle = this.#obstacle(former);
      if (obstacle !== undefined) return obstacle;
      await this.#change(former, async (home) => {
        for (const end of ["", DEAD_LETTER_SUFFIX]) await forgetChannelNotes(home, name + end);
        await home.dropChannel(former);
      });
      this.#all = this.#all.filter((each) => each !== former);
    });
  }

  /**
   * Erases what `filter` matches. Jobs count as records, and go too, since no worker can get them.
   * Returns the channels that it had to skip.
   */
  erase(filter: string, gone: ErasedCounts): Promise<SkippedChannel[]> {
    return this.#work.run(async () => {
      const skipped = [...this.#unread];
      for (const former of this.all.filter(holdsEntries)) {
        const reason = former.fault ?? this.#obstacle(former) ??
          await this.#change(former, (home) => this.#eraseIn(home, former, filter, gone))
            .catch(errorText);
        if (reason) skipped.push({ channel: former.name, provider: former.provider, reason });
      }
      return skipped;
    });
  }

  async #eraseIn(home: Provider, former: FormerChannel, filter: string, gone: ErasedCounts) {
    const letters = new Map<AppendStore, OffsetRanges>();
    const eraseFrom = async (store: AnyStore): Promise<number> => {
      if (store.kind === "latest") return await eraseValues(store, filter);
      if (store.kind === "queue") return await discardJobs(store, (at) => matches(filter, at));
      const erased = await eraseRecords({ store }, filter);
      if (erased.length > 0 && store.channel !== former.name) letters.set(store, erased);
      return sizeOf(erased);
    };
    let { stores: counted } = former;
    await home.changeChannel(former, async (stores) => {
      let total = 0;
      for (const store of stores) {
        const count = await eraseFrom(store);
        gone[store.kind === "latest" ? "values" : "records"] += count;
        total += count;
      }
      counted = stores.map((each) => (
        { channel: each.channel, kind: each.kind, entries: entriesIn(each) }
      ));
      return total > 0;
    });
    this.#all = this.#all.map((each) => each === former ? { ...each, stores: counted } : each);
    for (const [log, erased] of letters) {
      await home.addStores([{ channel: OPERATIONS_NOTES, kind: "latest" }]);
      const notes = new DeadLetterNotes(home, log);
      await notes.write(unite(await notes.read("closed"), erased), [], true);
    }
  }

  #obstacle(former: FormerChannel): string | undefined {
    if (former.isClosed) {
      return `nothing uses provider ${former.provider}, so it is not open; delete its data yourself`;
    }
    const isBack = this.configured.get(former.name)?.storage === former.provider ||
      this.#returning.some((each) => isSame(former, each));
    return isBack ? "a reload is bringing the channel back" : undefined;
  }

  async #change(former: FormerChannel, work: (home: Provider) => Promise<void>): Promise<void> {
    this.#busy = former;
    try {
      await work(this.providers.get(former.provider)!);
    } finally {
      this.#busy = undefined;
    }
  }
}

function isSame({ name, provider }: FormerChannel, settings: ChannelConfiguration): boolean {
  return settings.name === name && settings.storage === provider;
}
