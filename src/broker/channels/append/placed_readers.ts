import {
  adjustForClockStep,
  EARLIEST_TRUE_TIME,
  type Nanoseconds,
  toMilliseconds,
} from "../../../platform/time/clock.ts";
import { type AppendStore, sessionReader } from "../../../storage/contract.ts";
import type { PLACEMENTS } from "../../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../../storage/notes/kind.ts";
import type { Offset } from "../../../storage/record.ts";
import { intersects } from "../../../topics/filter.ts";
import type { Session } from "../../session/session.ts";
import type { ChannelChanges } from "./channel_changes.ts";
import { type ReaderNotes, readerTopic } from "./reader_notes.ts";

/** A note takes four times the room of a position, so a fleet that returns at once must not get one each. */
const MOST_RETURN_NOTES = 100;

type Placing = Readonly<Omit<NoteOf<typeof PLACEMENTS>[number], "filters">> & {
  readonly filters: readonly string[];
};

interface PlacingChannel {
  readonly name: string;
  readonly store: AppendStore;
  readonly end: Offset;
  consumer(session: Session): { readonly position: Offset } | undefined;
}

/**
 * Knows the sessions that a change of the configuration has made readers of a channel while they were
 * absent. They never asked for its records, so its retention must not end them. That holds until they
 * have returned and read all that waited then. This class stores no positions.
 *
 * One note for the channel describes all the absent ones. A session has a note of its own only from its
 * return until it has caught up.
 */
export class PlacedReaders {
  readonly #topic: string;
  /** Where the channel ended when each session returned. */
  readonly #ends = new WeakMap<Session, Offset>();
  /** The sessions that have returned in this run and have a note. */
  readonly #noted = new Set<Session>();

  constructor(
    private readonly channel: PlacingChannel,
    private readonly placements: ChannelChanges["placements"],
    private readonly returns: ReaderNotes["placed"],
  ) {
    this.#topic = `placements/${encodeURIComponent(channel.name)}`;
  }

  /**
   * Notes that the channel has gained these filters at `offset`, and drops the notes that describe nobody
   * any more. Await it before positions are stored, since those hide the change from the next start.
   * A failed write is logged and retried.
   * @param sessions the channel's stored subscribers
   */
  async place(
    sessions: readonly Session[],
    filters: readonly string[],
    offset: Offset,
    now: Nanoseconds,
  ): Promise<void> {
    const nowMs = toMilliseconds(now);
    // The clock may have gone back since a session left.
    const at = sessions.reduce((last, each) => Math.max(last, leftAt(each)), nowMs);
    const added = { filters, offset, ...nowMs >= EARLIEST_TRUE_TIME && { at } };
    const earlier = this.#all.filter((each) =>
      each.offset !== offset || JSON.stringify(each.filters) !== JSON.stringify(filters)
    );
    const all = [...earlier, added].filter((each) =>
      sessions.some((session) => this.#describes(each, session))
    );
    this.placements.set(this.#topic, all.length > 0 ? all : undefined);
    await this.placements.store();
  }

  /** Returns the offset at which a session was placed, if it has been absent ever since. */
  offsetOf(session: Session): Offset | undefined {
    return this.#all.find((each) => this.#describes(each, session))?.offset;
  }

  has(session: Session): boolean {
    return this.offsetOf(session) !== undefined || this.#isBehind(session, this.#endOf(session));
  }

  /** Call it when the session is resumed, while it still counts as absent. */
  returning(session: Session): void {
    const end = this.offsetOf(session) === undefined ? this.#endOf(session) : this.channel.end;
    if (end === undefined) return;
    this.#ends.set(session, end);
    for (const each of this.#noted.add(session)) {
      if (!each.ended && this.#isBehind(each, this.#ends.get(each))) continue;
      this.#noted.delete(each);
      this.#ends.delete(each);
      if (!each.ended) this.returns.set(this.#topicOf(each), undefined);
    }
    if (!this.#noted.has(session)) return;
    const topic = this.#topicOf(session);
    if (this.returns.size < MOST_RETURN_NOTES || this.returns.get(topic) !== undefined) {
      this.returns.set(topic, { until: end });
    } else this.#noted.delete(session);
  }

  /** Deletes the notes of the sessions that have caught up, or have no position any more. */
  dropOutdated(): void {
    const { name, store } = this.channel;
    const start = readerTopic("placed", name);
    const outdated = new Set(this.returns.topics().filter((topic) => topic.startsWith(start)));
    if (outdated.size === 0) return;
    for (const [reader, offset] of store.readers()) {
      const topic = readerTopic("placed", name, reader);
      if (offset < (this.returns.get(topic)?.until ?? 0)) outdated.delete(topic);
    }
    for (const topic of outdated) this.returns.set(topic, undefined);
  }

  get #all(): readonly Placing[] {
    return this.placements.get(this.#topic) ?? [];
  }

  #describes({ filters, offset, at }: Placing, session: Session): boolean {
    if (filters.length === 0 || session.lifetime.awaySince === 0n) return false;
    // An unset clock does not tell which came first. A position that has not moved on must do then.
    const wasAbsent = at !== undefined && leftAt(session) >= EARLIEST_TRUE_TIME
      ? leftAt(session) <= at
      : (this.channel.consumer(session)?.position ?? offset) <= offset;
    return wasAbsent &&
      session.subscriptions.keys().some((filter) =>
        filters.some((claim) => intersects(claim, filter))
      );
  }

  #endOf(session: Session): Offset | undefined {
    return this.#ends.get(session) ??
      (this.returns.isEmpty ? undefined : this.returns.get(this.#topicOf(session))?.until);
  }

  #isBehind(session: Session, end: Offset | undefined): boolean {
    return end !== undefined && (this.channel.consumer(session)?.position ?? end) < end;
  }

  #topicOf({ clientId }: Session): string {
    return readerTopic("placed", this.channel.name, sessionReader(clientId));
  }
}

function leftAt({ lifetime }: Session): number {
  return toMilliseconds(adjustForClockStep(lifetime.awaySince));
}
