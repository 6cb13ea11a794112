import type { StoredSubscription } from "../../../storage/contract.ts";
import { MOST_FILTERS } from "../../../storage/index/selector.ts";
import type { OffsetRanges } from "../../../storage/logs/offset_ranges.ts";
import type { Offset, StoredRecord } from "../../../storage/record.ts";
import type { FilterProgress, PassedRecords } from "../../../storage/sessions/filter_progress.ts";
import { matches } from "../../../topics/filter.ts";
import type { SubscriptionGrant } from "../../session/session.ts";
import type { ReaderPosition } from "./acknowledged.ts";
import { AT_THE_END, Beginnings } from "./beginnings.ts";
import type { ReadSection } from "./cursor.ts";
import { EVERY_TOPIC, FilterHistory, keyOf, within } from "./filter_history.ts";
import type { SessionCursor } from "./session_cursor.ts";

/**
 * A topic that has had a new record gets no older one afterwards. Beyond this many such topics, that
 * holds for their whole filter.
 */
const MOST_LIVE_TOPICS = 256;

/**
 * Lets the filters of one session start at different offsets of a channel, although it has one cursor.
 * For a filter that starts earlier, the cursor goes back and passes over what the others have had. For
 * one that starts later, it passes over that filter's records until there.
 *
 * A filter is first `expected`. From then on `toStore` describes the session with it, so that this can
 * be stored before the SUBACK while delivery goes on. The object is needed only until it `isOver`.
 */
export class AddedFilters {
  readonly beginnings: Beginnings;
  #history: FilterHistory | undefined;
  /** The filters whose SUBSCRIBE is being stored, each with the offset that it goes back to, if any. */
  #expected: Map<string, { topics: StoredSubscription; backTo: Offset }> | undefined;
  /** True while an UNSUBSCRIBE is being stored. */
  removing = false;
  #liveTopics = 0;
  #warned: Set<string> | undefined;

  constructor(private readonly cursor: SessionCursor, stored?: FilterProgress) {
    this.beginnings = new Beginnings(cursor.owner, () => cursor.addedChanged(), stored?.beginnings);
    if (stored !== undefined) this.#history = new FilterHistory(stored);
  }

  get history(): FilterHistory {
    return this.#history ??= new FilterHistory();
  }

  get expectsAny(): boolean {
    return this.#expected !== undefined;
  }

  /** True if the cursor will pass over records that match the session's filters. */
  get passesOverAny(): boolean {
    return (this.#history?.end ?? 0) > this.cursor.next;
  }

  get mayGoBack(): boolean {
    return this.#lowestReturn !== AT_THE_END;
  }

  /** The lowest offset to which a filter could take the cursor back. */
  get #lowestReturn(): Offset {
    let lowest = this.beginnings.offset;
    for (const { backTo } of this.#expected?.values() ?? []) lowest = Math.min(lowest, backTo);
    return lowest;
  }

  get isOver(): boolean {
    if (!this.beginnings.isEmpty || this.expectsAny) return false;
    const end = this.#history?.end ?? 0;
    return end <= this.cursor.next && !this.cursor.open.carriesAny && end <= this.cursor.position;
  }

  // --------------------------------------------------------------------------- changes of filters

  /** Call it for a session that has no filter in the channel, before `expect`. */
  begin(atTheEnd: boolean): void {
    const { next, doneAhead, owner: { session } } = this.cursor;
    // Nothing else remembers the filters that have had those records.
    if (!this.mayGoBack && doneAhead.length > 0) this.history.notePassed(EVERY_TOPIC, doneAhead);
    this.beginnings.add(atTheEnd ? AT_THE_END : next, session.link !== undefined);
  }

  /** Decides where a new filter starts. A second call for it changes nothing. */
  expect(subscription: StoredSubscription, fromNow: boolean): void {
    const { filter } = subscription;
    if (this.#expected?.has(filter)) return;
    const { cursor, beginnings } = this;
    const backTo = fromNow ? AT_THE_END : beginnings.offset;
    const start = fromNow || !beginnings.isEmpty
      ? Math.min(backTo, cursor.owner.channel.store.next())
      : Math.max(cursor.next, this.#history?.reached ?? 0);
    (this.#expected ??= new Map()).set(filter, { topics: subscription, backTo });
    this.#setStart(filter, start);
    if (backTo === AT_THE_END) return;
    if (this.#liveTopics > MOST_LIVE_TOPICS) this.#warnOfLimit("stored records may be skipped");
    this.#warnIfOverflowed();
  }

  #warnIfOverflowed(): void {
    if (this.#history?.overflowed) this.#warnOfLimit("records may be repeated");
  }

  #warnOfLimit(effect: string): void {
    if ((this.#warned ??= new Set()).has(effect)) return;
    this.#warned.add(effect);
    const { context, session, channel } = this.cursor.owner;
    context.log.warn("a reader's added filters are past a limit of their replay", {
      client: session.clientId,
      channel: channel.name,
      effect,
    });
  }

  #setStart(filter: string, start: Offset): void {
    const { position } = this.cursor;
    if (start <= Math.min(position, this.beginnings.offset)) {
      return this.#history?.dropStart(filter);
    }
    this.history.setStart(filter, start);
    // What an earlier subscription has left in flight must still come again after a restart.
    for (const { offset, delivery } of this.cursor.open.entries()) {
      if (matches(filter, delivery.message.topic)) this.history.noteUnacknowledged(offset);
    }
  }

  /**
   * Returns the offset to which the cursor must go back for these expected filters, if it must. What the
   * session has had until now is then noted, so call it before they are subscribed.
   */
  returnFor(filters: Iterable<string> = this.#expected?.keys() ?? []): Offset | undefined {
    const { next, doneAhead, owner: { channel } } = this.cursor;
    let lowest = AT_THE_END;
    let owed = AT_THE_END;
    for (const filter of filters) {
      const expected = this.#expected?.get(filter);
      if (expected === undefined || expected.backTo === AT_THE_END) continue;
      const from = Math.max(expected.backTo, channel.store.floor());
      lowest = Math.min(lowest, from);
      owed = Math.min(owed, this.#history?.afterPassed(expected.topics, from) ?? from);
    }
    if (lowest === AT_THE_END) return undefined;
    owed = Math.min(owed, this.#firstToResend(lowest));
    if (owed >= Math.max(next, doneAhead.at(-1)?.[1] ?? 0)) return undefined;
    this.#notePassed(this.cursor.owner.session.subscriptions.values());
    return Math.min(owed, next);
  }

  /** Call it when the SUBSCRIBE of these filters has taken effect, or was refused. */
  settle(filters: readonly string[]): void {
    const { next, owner: { session } } = this.cursor;
    for (const filter of filters) {
      const expected = this.#expected?.get(filter);
      if (expected === undefined) continue;
      this.#expected!.delete(filter);
      if (!session.subscriptions.has(filter)) this.#history?.dropStart(filter);
      else if (expected.backTo === AT_THE_END && next > (this.#history?.startOf(filter) ?? 0)) {
        // The cursor has moved on without this filter during the write.
        this.#setStart(filter, next);
      }
    }
    this.beginnings.sentSuback(this.cursor.open.newest?.order);
    if (this.#expected?.size === 0) this.#expected = undefined;
  }

  /** Call it before a subscription gets options with which it takes other records. */
  replacing(held: StoredSubscription): void {
    this.#notePassed([held]);
    this.#setStart(held.filter, Math.max(this.cursor.next, this.history.startOf(held.filter)));
  }

  removed(subscription: StoredSubscription): void {
    if (this.mayGoBack) this.#notePassed([subscription]);
    this.#history?.dropStart(subscription.filter);
  }

  /** Every filter starts at `offset`, and so do those that may still go back. */
  sought(offset: Offset): void {
    this.#history = undefined;
    this.#liveTopics = 0;
    this.beginnings.moveTo(offset);
    for (const expected of this.#expected?.values() ?? []) expected.backTo = offset;
  }

  /** Notes that these subscriptions have had all their records up to the cursor. */
  #notePassed(subscriptions: Iterable<StoredSubscription>): void {
    const { history, cursor: { next, doneAhead, owner: { channel } } } = this;
    const passed: OffsetRanges = [[0, next], ...doneAhead];
    const end = Math.max(next, passed.at(-1)![1]);
    for (const each of subscriptions) {
      const start = history.startOf(each.filter);
      if (history.afterPassed(each, start) >= end || !channel.touches(each.filter)) continue;
      history.notePassed(each, within(passed, start));
    }
    for (const { offset } of this.cursor.open.entries()) history.noteUnacknowledged(offset);
    history.noteReached(end);
  }

  // ----------------------------------------------------------------------------------- delivering

  /** Narrows `grant` to the subscriptions that have started, if the session is owed the record. */
  narrow(
    { offset, message }: StoredRecord,
    grant: SubscriptionGrant,
  ): SubscriptionGrant | undefined {
    const history = this.#history;
    if (history === undefined || offset >= history.end) return grant;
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
    const history = this.#history;
    if (!history?.hasStarts || !this.mayGoBack) return;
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
    const history = this.#history;
    if (!history?.dropUnacknowledged(offset)) return;
    if (offset < Math.min(this.cursor.next, this.#lowestReturn)) return;
    if (!history.had(offset, topic)) history.noteAcknowledged(offset);
  }

  /** Leaves out the filters that are owed nothing at `at`, so that their records are not read again. */
  sectionAt(at: Offset): ReadSection | undefined {
    const history = this.#history;
    if (history === undefined || at >= history.end) return undefined;
    const { session, channel } = this.cursor.owner;
    const resend = this.#firstToResend(at);
    let filters: string[] = [];
    let from = Infinity;
    let to = Infinity;
    for (const each of session.subscriptions.values()) {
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
    if (!this.#history?.unacknowledged.size) return Infinity;
    let first = Infinity;
    for (
      const offset of this.#history.unacknowledged.difference(new Set(this.cursor.open.offsets()))
    ) {
      if (offset >= from) first = Math.min(first, offset);
    }
    return first;
  }

  // -------------------------------------------------------------------------------------- storing

  /**
   * Returns true if a restart from `stored` would give the expected filters just what they are owed. That
   * spares most SUBSCRIBEs a write, because they come before the position has first moved in storage.
   */
  isCoveredBy({ offset, acknowledgedRanges, filterProgress }: ReaderPosition): boolean {
    if (acknowledgedRanges !== undefined || filterProgress?.starts !== undefined) return false;
    const isSame = JSON.stringify(filterProgress?.beginnings) ===
      JSON.stringify(this.beginnings.toStore());
    return isSame && this.#expected?.values().every(({ backTo }) => backTo === offset) === true;
  }

  toStoreAfterSeek(offset: Offset): FilterProgress {
    return { beginnings: this.beginnings.toStore().map((each) => ({ ...each, offset })) };
  }

  /** Returns what must be stored with the position `offset`, if anything. */
  toStore(offset: Offset): FilterProgress | undefined {
    const { subscriptions } = this.cursor.owner.session;
    if (this.removing && this.mayGoBack) this.#notePassed(subscriptions.values());
    const lowest = Math.min(offset, this.#lowestReturn);
    if (this.#history !== undefined && this.#history.end <= lowest) this.#history = undefined;
    const history = this.#history;
    if (history === undefined && !this.mayGoBack) return undefined;
    history?.forgetBelow(lowest);
    const isImplied = (passed: PassedRecords) => {
      const { filter, ranges } = passed;
      const held = subscriptions.get(filter);
      return !this.removing && held !== undefined && keyOf(held) === keyOf(passed) &&
        ranges[0][0] >= history!.startOf(filter) && ranges.at(-1)![1] <= offset;
    };
    const beginnings = this.beginnings.toStore();
    const stored = history?.toStore(isImplied);
    this.#warnIfOverflowed();
    return { ...beginnings.length > 0 && { beginnings }, ...stored };
  }
}
