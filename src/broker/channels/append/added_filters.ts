import type { StoredSubscription } from "../../../storage/contract.ts";
import { MOST_FILTERS } from "../../../storage/index/selector.ts";
import { type OffsetRanges, within } from "../../../storage/logs/offset_ranges.ts";
import type { Offset, StoredRecord } from "../../../storage/record.ts";
import type { FilterProgress, PassedRecords } from "../../../storage/sessions/filter_progress.ts";
import type { SubscriptionGrant } from "../../session/session.ts";
import type { ReaderPosition } from "./acknowledged.ts";
import { AT_THE_END, Beginnings } from "./beginnings.ts";
import type { ReadSection } from "./cursor.ts";
import { FilterHistory, keyOf } from "./filter_history.ts";
import type { SessionCursor } from "./session_cursor.ts";

/**
 * A topic that has had a new record gets no older one afterwards. Beyond this many such topics, that
 * holds for their whole filter.
 */
const MOST_LIVE_TOPICS = 256;

/** The offsets of up to this many records take less room than the name of their filter. */
const FEW_RECORDS = 8;

/**
 * Lets the filters of one session start at different offsets of a channel, although it has one cursor.
 * For a filter that starts earlier, the cursor goes back and passes over what the others have had. For
 * one that starts later, it passes over that filter's records until there. It sends and stores nothing.
 *
 * The session, which a restart puts back into the state that was stored:
 *
 *              begin             the last beginning ends                the position reaches
 *     isOver --------> mayGoBack ------------------------> finishing ------------------------> isOver
 *                          ^----------------------------------'          the history's end
 *                                        begin
 *
 * It collects the records that its filters meet only while it `mayGoBack`. A beginning `AT_THE_END`, or a
 * start without a beginning, leads straight to finishing. The cursor drops this object once it `isOver`.
 *
 * Each filter:
 *
 *            expect            settle           it goes back from `#turnedAt` or later
 *     none ---------> expected -------> behind -------------------------------------> level
 *       ^----------------' '------------------------------------------------------------^
 *        settle, if refused              settle, if it does not go back
 *
 * `replacing` puts a filter behind again, and `removed` ends it. After a restart or a seek, `#turnedAt` is
 * 0, and so all are read. `toStore` includes the expected ones, so that it can precede their SUBACK.
 */
export class AddedFilters {
  readonly beginnings: Beginnings;
  history: FilterHistory;
  /** The filters whose SUBSCRIBE is being stored, each with the offset that it goes back to, if any. */
  readonly #expected = new Map<string, Offset>();
  /** True while an UNSUBSCRIBE is being stored. */
  removing = false;
  /** The records that each filter has met since it was last noted, up to one more than `FEW_RECORDS`. */
  readonly #met = new Map<string, Offset[]>();
  /** True after a restart, until all filters are noted. `#met` lacks the records of the last run. */
  #isRestored: boolean;
  /** Up to this offset, only the filters in `#behind` are owed records that have never been sent. */
  #turnedAt: Offset = 0;
  readonly #behind = new Set<string>();
  #liveTopics = 0;
  readonly #warned = new Set<string>();

  constructor(private readonly cursor: SessionCursor, stored?: FilterProgress) {
    this.beginnings = new Beginnings(cursor.owner, () => cursor.addedChanged(), stored?.beginnings);
    this.history = new FilterHistory(stored);
    this.#isRestored = stored !== undefined;
  }

  get expectsAny(): boolean {
    return this.#expected.size > 0;
  }

  /** True if the cursor will pass over records that match the session's filters. */
  get passesOverAny(): boolean {
    return this.history.end > this.cursor.next;
  }

  get mayGoBack(): boolean {
    return this.beginnings.offset !== AT_THE_END || this.#lowestReturn !== AT_THE_END;
  }

  /** The lowest offset to which a filter could take the cursor back. */
  get #lowestReturn(): Offset {
    return this.#expected.values().reduce((a, b) => Math.min(a, b), this.beginnings.offset);
  }

  get isOver(): boolean {
    if (!this.beginnings.isEmpty || this.expectsAny || this.cursor.open.carriesAny) return false;
    return this.history.end <= this.cursor.position;
  }

  // --------------------------------------------------------------------------- changes of filters

  /** Call it for a session that has no filter in the channel, before `expect`. */
  begin(atTheEnd: boolean): void {
    const { next, doneAhead, owner: { session } } = this.cursor;
    // Nothing else remembers the filters that have had those records.
    if (!this.mayGoBack && doneAhead.length > 0) this.history.noteHad(doneAhead);
    this.beginnings.add(atTheEnd ? AT_THE_END : next, session.link !== undefined);
  }

  /** Decides where a new filter starts. A second call for it changes nothing. */
  expect(filter: string, fromNow: boolean): void {
    if (this.#expected.has(filter)) return;
    const { cursor, beginnings } = this;
    const backTo = fromNow ? AT_THE_END : beginnings.offset;
    const start = fromNow || !beginnings.isEmpty
      ? Math.min(backTo, cursor.owner.channel.store.next())
      : Math.max(cursor.next, this.history.reached);
    this.#expected.set(filter, backTo);
    this.#setStart(filter, start);
    if (backTo === AT_THE_END) return;
    if (this.#liveTopics > MOST_LIVE_TOPICS) this.#warnOfLimit("stored records may be skipped");
    this.#warnIfOverflowed();
  }

  #warnIfOverflowed(): void {
    if (this.history.overflowed) this.#warnOfLimit("records may be repeated");
  }

  #warnOfLimit(effect: string): void {
    if (this.#warned.has(effect)) return;
    this.#warned.add(effect);
    const { context, session, channel } = this.cursor.owner;
    context.log.warn("a reader's added filters are past a limit of their replay", {
      client: session.clientId,
      channel: channel.name,
      effect,
    });
  }

  #setStart(filter: string, start: Offset): void {
    if (start <= Math.min(this.cursor.position, this.beginnings.offset)) {
      return this.history.dropStart(filter);
    }
    this.history.setStart(filter, start);
    this.#noteInFlight();
  }

  /** These records must come again after a restart, even if they lie before a start or count as had. */
  #noteInFlight(): void {
    for (const { offset } of this.cursor.open.entries()) this.history.noteUnacknowledged(offset);
  }

  /**
   * Returns the offset to which the cursor must go back for these expected filters, if it must. What the
   * session has had until now is then noted, so call it before they are subscribed.
   */
  returnFor(filters: Iterable<string> = this.#expected.keys()): Offset | undefined {
    const { next, doneAhead, owner: { channel } } = this.cursor;
    let owed = AT_THE_END;
    for (const filter of filters) owed = Math.min(owed, this.#expected.get(filter) ?? AT_THE_END);
    owed = Math.max(owed, channel.store.floor());
    if (owed >= Math.max(next, doneAhead.at(-1)?.[1] ?? 0)) return undefined;
    this.#noteAll();
    if (next >= this.#turnedAt) this.#behind.clear();
    this.#turnedAt = Math.max(this.#turnedAt, next);
    return Math.min(owed, next);
  }

  /** Call it when the SUBSCRIBE of these filters has taken effect, or was refused. */
  settle(filters: readonly string[]): void {
    const { next, owner: { session } } = this.cursor;
    for (const filter of filters) {
      const backTo = this.#expected.get(filter);
      if (!this.#expected.delete(filter)) continue;
      if (!session.subscriptions.has(filter)) this.history.dropStart(filter);
      else if (backTo !== AT_THE_END) this.#behind.add(filter);
      else if (next > this.history.startOf(filter)) {
        // The cursor has moved on without this filter during the write.
        this.#setStart(filter, next);
      }
    }
    this.beginnings.sentSuback(this.cursor.open.newest?.order);
  }

  /** Call it before a subscription gets options with which it takes other records. */
  replacing(held: StoredSubscription): void {
    this.#note([held]);
    this.#behind.add(held.filter);
    this.#setStart(held.filter, Math.max(this.cursor.next, this.history.startOf(held.filter)));
  }

  removed(subscription: StoredSubscription): void {
    if (this.mayGoBack) this.#note([subscription]);
    this.#behind.delete(subscription.filter);
    this.history.dropStart(subscription.filter);
  }

  /** Every filter starts at `offset`, and so do those that may still go back. */
  sought(offset: Offset): void {
    this.history = new FilterHistory();
    this.#met.clear();
    this.#liveTopics = this.#turnedAt = 0;
    this.beginnings.moveTo(offset);
    for (const filter of this.#expected.keys()) this.#expected.set(filter, offset);
  }

  #held(filters: Iterable<string>): StoredSubscription[] {
    return [...filters].flatMap((each) => this.cursor.owner.session.subscriptions.get(each) ?? []);
  }

  #noteAll(): void {
    const { subscriptions } = this.cursor.owner.session;
    this.#note(this.#isRestored ? subscriptions.values() : this.#held(this.#met.keys()));
    this.#isRestored = false;
  }

  /** Notes what these subscriptions have had: a few records by their offsets, and more by the filter. */
  #note(subscriptions: Iterable<StoredSubscription>): void {
    const { history, cursor: { next, doneAhead, owner: { channel } } } = this;
    const passed: OffsetRanges = [[0, next], ...doneAhead];
    for (const each of subscriptions) {
      const met = this.#met.get(each.filter) ?? [];
      this.#met.delete(each.filter);
      if (!this.#isRestored && met.length <= FEW_RECORDS && history.hasRoomForOffsets) {
        // The record at the cursor has yet to be sent.
        for (const offset of met) if (offset < next) history.noteHad([[offset, offset + 1]]);
      } else if (channel.touches(each.filter)) {
        history.notePassed(each, within(passed, history.startOf(each.filter)));
      }
    }
    this.#noteInFlight();
    history.noteReached(Math.max(next, passed.at(-1)![1]));
  }

  // ----------------------------------------------------------------------------------- delivering

  /** Call it for each record that the cursor comes to, even if No Local or the ACL keeps it back. */
  met({ offset, message }: StoredRecord): void {
    if (!this.mayGoBack) return;
    const started = this.cursor.owner.session.subscriptionsFor(message.topic)
      .find(({ filter }) => this.history.startOf(filter) <= offset);
    if (started === undefined) return;
    const met = this.#met.getOrInsertComputed(started.filter, () => []);
    if (met.length <= FEW_RECORDS && met.at(-1) !== offset) met.push(offset);
  }

  /** Narrows `grant` to the subscriptions that have started, if the session is owed the record. */
  narrow(
    { offset, message }: StoredRecord,
    grant: SubscriptionGrant,
  ): SubscriptionGrant | undefined {
    const { history } = this;
    if (offset >= history.end) return grant;
    if (this.cursor.open.carries(offset)) return undefined;
    if (history.unacknowledged.has(offset)) return grant;
    if (history.had(offset, message.topic)) return undefined;
    if (!history.hasStarts) return grant;
    return this.cursor.owner.session.grantAmong(
      message,
      (filter) => history.startOf(filter) <= offset,
    );
  }

  /** Keeps a replay from sending records of this topic that are older than the one that was just sent. */
  sent(offset: Offset, topic: string): void {
    const { history } = this;
    if (!history.hasStarts || !this.mayGoBack) return;
    let earliest: StoredSubscription | undefined;
    let start = Infinity;
    for (const each of this.cursor.owner.session.subscriptionsFor(topic)) {
      if (history.startOf(each.filter) < start) start = history.startOf((earliest = each).filter);
    }
    if (earliest === undefined || start > offset) return;
    const own = { filter: topic };
    if (history.afterPassed(own, 0) >= start || history.afterPassed(earliest, 0) >= start) return;
    history.notePassed(this.#liveTopics++ < MOST_LIVE_TOPICS ? own : earliest, [[0, start]]);
    for (const each of this.cursor.open.offsets()) {
      if (each < start) history.noteUnacknowledged(each);
    }
    this.cursor.addedChanged();
  }

  /** @param topic is empty if a restart has not read the record again */
  finished(offset: Offset, topic: string): void {
    const { history } = this;
    if (!history.unacknowledged.delete(offset)) return;
    if (!history.had(offset, topic)) history.noteAcknowledged(offset);
  }

  /** Leaves out the filters that are owed nothing at `at`, so that their records are not read again. */
  sectionAt(at: Offset): ReadSection | undefined {
    const { history } = this;
    if (at >= history.end) return undefined;
    const { session, channel } = this.cursor.owner;
    const resend = this.#firstToResend(at);
    let filters: string[] = [];
    const isBehind = at < this.#turnedAt && resend >= this.#turnedAt;
    let from = isBehind ? this.#turnedAt : Infinity;
    let to = from;
    if (isBehind && this.#behind.size > MOST_FILTERS) return { filters: undefined, from: at, to };
    for (const each of isBehind ? this.#held(this.#behind) : session.subscriptions.values()) {
      const start = Math.max(at, history.startOf(each.filter));
      const owed = Math.min(resend, history.afterPassed(each, start));
      if (owed >= to || !channel.touches(each.filter)) continue;
      if (owed < from) [filters, from, to] = [[], owed, from];
      if (owed === from) filters.push(each.filter);
      else to = owed;
    }
    if (from === Infinity) return undefined;
    return { filters: filters.length > MOST_FILTERS ? undefined : filters, from, to };
  }

  /** Finds the first record from `from` on that was unacknowledged at a restart, and is not in flight. */
  #firstToResend(from: Offset): Offset {
    const { unacknowledged } = this.history;
    if (unacknowledged.size === 0) return Infinity;
    return unacknowledged.difference(new Set(this.cursor.open.offsets())).values()
      .reduce((first, offset) => offset < from ? first : Math.min(first, offset), Infinity);
  }

  // -------------------------------------------------------------------------------------- storing

  /**
   * Returns true if `stored` stands at the beginning, so that a restart gives any set of filters what it
   * is owed. That spares most SUBSCRIBEs a write, because positions move in storage only now and then.
   */
  isCoveredBy({ offset, acknowledgedRanges, filterProgress }: ReaderPosition): boolean {
    if (acknowledgedRanges !== undefined || filterProgress?.starts !== undefined) return false;
    const stored = filterProgress?.beginnings ?? [];
    // A beginning that would get the whole time again outlasts those that were added since.
    const lasts = stored[0]?.offset === offset && stored[0].endsAt === undefined ||
      JSON.stringify(stored) === JSON.stringify(this.beginnings.toStore());
    return lasts && this.beginnings.offset === offset &&
      this.#expected.values().every((backTo) => backTo === offset);
  }

  toStoreAfterSeek(offset: Offset): FilterProgress {
    return { beginnings: this.beginnings.toStore().map((each) => ({ ...each, offset })) };
  }

  /** Returns what must be stored with the position `offset`, if anything. */
  toStore(offset: Offset): FilterProgress | undefined {
    const { subscriptions } = this.cursor.owner.session;
    if (this.removing && this.mayGoBack) this.#noteAll();
    const lowest = Math.min(offset, this.#lowestReturn);
    if (this.history.end <= lowest) this.history = new FilterHistory();
    const { history } = this;
    if (history.end === 0 && !this.mayGoBack) return undefined;
    history.forgetBelow(lowest);
    const isImplied = (passed: PassedRecords) => {
      const { filter, ranges } = passed;
      const held = subscriptions.get(filter);
      return !this.removing && held !== undefined && keyOf(held) === keyOf(passed) &&
        ranges[0][0] >= history.startOf(filter) && ranges.at(-1)![1] <= offset;
    };
    const beginnings = this.beginnings.toStore();
    const stored = history.toStore(isImplied);
    this.#warnIfOverflowed();
    return { ...beginnings.length > 0 && { beginnings }, ...stored };
  }
}
