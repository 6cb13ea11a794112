/**
 * Counts how many of its own records wait for each reader of an `append` channel. It reads through the
 * topic index, only when somebody asks, and goes on where the last request stopped. An offset that has
 * not been read counts as the reader's, so a figure is never too low.
 */
import { doneStretches } from "../../broker/channels/append/acknowledged.ts";
import type { AppendChannel } from "../../broker/channels/append/channel.ts";
import type { ReaderTopics, Unread } from "../../broker/channels/append/unread.ts";
import type { GroupReader } from "../../broker/channels/groups/reader.ts";
import { Erasures } from "../../broker/erasures.ts";
import type { Session } from "../../broker/session/session.ts";
import { Pace } from "../../platform/async/pace.ts";
import { Serial } from "../../platform/async/serial.ts";
import { sessionReader, StorageFailure } from "../../storage/contract.ts";
import { inRanges, type OffsetRanges, sizeOf, subtract } from "../../storage/logs/offset_ranges.ts";
import type { Offset } from "../../storage/record.ts";
import type { OperationsCore } from "../core.ts";
import { pagesOf } from "./log_search.ts";
import { topicsOfGroup, topicsOfSession } from "./reader_topics.ts";

/** A connected client with more pending messages than this counts as slow. Counting stops there. */
export const FAR_BEHIND = 1_000;

/** A request waits this long for counts, even if storage does not answer. */
const COUNTING_MS = 200;
/** These reads share a round trip to the database, and each holds one page in memory. */
const READS_AT_ONCE = 32;

/** The search for one reader's records, which has covered the offsets from `from` up to `to`. */
interface OwnRecords {
  readonly from: Offset;
  to: Offset;
  found: number;
  /** The offset of the first record found. The search is void once the reader has passed it. */
  first: Offset;
  sure: boolean;
  done: OffsetRanges | undefined;
  readonly erasures: Erasures;
  readonly filterVersion: number;
  /** Those that were served longest ago go first. */
  turn: number;
}

/** One reader's backlog at the moment of a request. */
export class Behind {
  readonly #end: Offset;

  /** @param topics undefined if they are not known */
  constructor(
    private readonly channel: AppendChannel,
    private readonly open: number,
    readonly search: OwnRecords,
    private readonly topics: (() => ReaderTopics) | undefined,
    private readonly storedAs = "",
  ) {
    this.#end = channel.end;
  }

  get records(): number {
    const { found, to, done = [] } = this.search;
    return this.open + found + (to < this.#end ? sizeOf(subtract([[to, this.#end]], done)) : 0);
  }

  /** True if the reader may have fewer records than `records`. */
  get atMost(): boolean {
    const { found, sure } = this.search;
    return this.records > this.open + (sure ? found : 0);
  }

  get wantsRead(): boolean {
    const { to, found } = this.search;
    return this.topics !== undefined && to < this.#end && found <= FAR_BEHIND;
  }

  /** @throws StorageFailure */
  async readPage(): Promise<void> {
    const { search, channel: { store } } = this;
    const done = search.done ??= doneStretches(
      await store.position(this.storedAs) ?? { offset: 0 },
    );
    const { filters, gets, sure } = this.topics!();
    const page = await pagesOf(store, search.to, this.#end, filters).next();
    if (page.done) return;
    for (const { offset, message } of page.value.records) {
      if (inRanges(done, offset) || !gets(message, offset)) continue;
      search.first = Math.min(search.first, offset);
      search.found++;
    }
    search.to = page.value.next;
    search.sure &&= sure;
  }
}

export class RecordsBehind {
  readonly #searches = new WeakMap<AppendChannel, WeakMap<object, OwnRecords>>();
  readonly #counting = new Serial();
  #turns = 0;
  /** True while a read has outlasted its request. Further requests would only pile up behind it. */
  #overdue = false;

  constructor(private readonly broker: OperationsCore) {}

  /** @param position counts only if the client has not connected since the start */
  ofSession(channel: AppendChannel, session: Session, position: Offset): Behind {
    const unread = channel.consumer(session)?.backlog ??
      { open: 0, from: position, done: undefined };
    const search = this.#search(channel, session, unread, session.filterVersion);
    const topics = (): ReaderTopics => {
      const all = topicsOfSession(this.broker, channel, session);
      const consumer = channel.consumer(session);
      if (!consumer?.cursor.added?.passesOverAny || consumer.paused) return all;
      return {
        ...all,
        gets: (message, offset) => consumer.cursor.grant({ offset, message }) !== undefined,
      };
    };
    return new Behind(channel, unread.open, search, topics, sessionReader(session.clientId));
  }

  ofGroup(reader: GroupReader): Behind {
    const { channel, backlog } = reader;
    const search = this.#search(channel, reader, backlog);
    return new Behind(channel, backlog.open, search, () => topicsOfGroup(reader));
  }

  /** Returns the backlog of a bridge's rule, or that of a position whose reader is gone. */
  ofOther(channel: AppendChannel, name: string, position: Offset): Behind {
    const rule = channel.bridgeReaders.get(name);
    const unread = rule?.backlog ?? { open: 0, from: position, done: [] };
    const search = this.#search(channel, rule ?? unread, unread);
    return new Behind(channel, unread.open, search, rule && (() => rule.topics));
  }

  #search(channel: AppendChannel, reader: object, unread: Unread, filterVersion = 0): OwnRecords {
    const searches = this.#searches.getOrInsertComputed(channel, () => new WeakMap());
    const from = Math.max(unread.from, channel.store.floor());
    const erasures = Erasures.from(channel.store);
    const { done } = unread;
    const known = searches.get(reader);
    if (
      known?.erasures === erasures && known.filterVersion === filterVersion &&
      known.from <= from && from <= Math.min(known.first, known.to) &&
      (done === undefined || String(done) === String(known.done))
    ) return known;
    const turn = known?.turn ?? 0;
    const search = {
      from,
      to: from,
      found: 0,
      first: Infinity,
      sure: true,
      done,
      erasures,
      filterVersion,
      turn,
    };
    if (from < channel.end) searches.set(reader, search);
    else searches.delete(reader);
    return search;
  }

  /** Makes the figures as exact as `COUNTING_MS` allows. */
  async count(all: Iterable<Behind>): Promise<void> {
    const due = Iterator.from(all).filter(({ wantsRead }) => wantsRead).toArray();
    if (due.length === 0 || (this.#overdue &&= !this.#counting.idle)) return;
    const { clock, timers } = this.broker.context;
    const deadline = clock.monotonic() + COUNTING_MS;
    const late = Promise.withResolvers<void>();
    const timer = timers.after(COUNTING_MS, () => {
      this.#overdue = true;
      late.resolve();
    });
    try {
      await Promise.race([late.promise, this.#counting.run(() => this.#read(due, deadline))]);
    } finally {
      timer.cancel();
    }
  }

  async #read(due: Behind[], deadline: number): Promise<void> {
    const { clock } = this.broker.context;
    const pace = new Pace(clock);
    due.sort((a, b) => a.search.turn - b.search.turn);
    while (due.length > 0 && clock.monotonic() < deadline) {
      await Promise.all(
        due.splice(0, READS_AT_ONCE).map(async (behind) => {
          behind.search.turn = ++this.#turns;
          try {
            await behind.readPage();
            if (behind.wantsRead) due.push(behind);
          } catch (error) {
            // The list is needed most while storage fails, and its figure then says "at most".
            if (!(error instanceof StorageFailure)) throw error;
          }
        }),
      );
      await pace.yieldIfDue();
    }
  }
}
