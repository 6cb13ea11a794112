import { fromMilliseconds, type Nanoseconds } from "../../../platform/time/clock.ts";
import type { LatestStore, Login, Provider, Removed } from "../../../storage/contract.ts";
import { FIRST_OFFSET, type Offset } from "../../../storage/record.ts";
import type { Context } from "../../context.ts";
import type { Session } from "../../session/session.ts";
import { UndatedRetention } from "../../undated.ts";

/** The room of one channel for the markers that are kept beyond their period. */
const ROOM = { bytes: 16 * 1024 * 1024, shareOfMaxBytes: 1 / 16 };
/** About what a database needs for a marker. Its topic comes on top, in the row and in an index. */
const MARKER_BYTES = 160;
/** A sweep reads all kept markers again, so it then runs only this often in a period. */
const SWEEPS_A_PERIOD = 10;

/** What a `latest` channel knows of the sessions that may be owed its deletions. */
export interface DeletionReaders {
  /** Includes the stored sessions that have not connected since the start. */
  subscribers(topic: string): readonly Session[];
  /** The `max_bytes` of the channel's provider. */
  readonly maxBytes: number | undefined;
}

interface DeletingChannel {
  readonly name: string;
  readonly store: LatestStore;
  readonly provider: Provider;
  view(session: Session): { readonly deletionsFrom: readonly [string, Offset] } | undefined;
}

/**
 * Removes the deletion markers of a `latest` channel after their period, except those that a durable
 * session has yet to get. If these outgrow their room, the oldest go, and count as that session's loss.
 */
export class KeptDeletions {
  /** The channel's next offset when it was opened. */
  readonly firstOfRun: Offset;
  /** The monotonic time of the last sweep, if that has kept a marker. */
  #keptAt = -Infinity;

  constructor(
    private readonly channel: DeletingChannel,
    private readonly readers: DeletionReaders | undefined,
    private readonly context: Context,
  ) {
    this.firstOfRun = channel.store.next();
  }

  /** Returns the lowest offset of a deletion that a session may lack, by its stored login. */
  storedFrom(login: Login | undefined): Offset {
    const stored = login?.deletionsFrom?.find(([name]) => name === this.channel.name)?.[1];
    // A channel that has lost its newest changes gives out their offsets again.
    return stored !== undefined && stored <= this.firstOfRun ? stored : FIRST_OFFSET;
  }

  #owedFrom(session: Session): Offset {
    if (!session.durable) return Infinity;
    if (!session.lifetime.joined) return this.storedFrom(session.lifetime.login);
    return this.channel.view(session)?.deletionsFrom[1] ?? Infinity;
  }

  /** @throws StorageFailure */
  async sweep(now: Nanoseconds, periodMs: number | undefined): Promise<Removed> {
    const { channel: { store, provider }, context, readers } = this;
    const sinceMs = context.clock.monotonic() - this.#keptAt;
    if (periodMs === undefined || sinceMs < periodMs / SWEEPS_A_PERIOD) {
      return { removed: 0, freed: 0 };
    }
    const starts = new Map<Session, Offset>();
    const lacks = (offset: Offset) => (session: Session) =>
      offset >= starts.getOrInsertComputed(session, () => this.#owedFrom(session));
    const kept = new Map<Offset, number>();
    const isKept = (topic: string, offset: Offset) => {
      const isOwed = readers?.subscribers(topic).some(lacks(offset)) === true;
      if (isOwed) kept.set(offset, MARKER_BYTES + 2 * topic.length);
      return isOwed;
    };
    const due = await new UndatedRetention(provider, context).trimLatest(
      store,
      "deletions",
      now,
      periodMs,
      isKept,
    );
    this.#keptAt = kept.size > 0 ? context.clock.monotonic() : -Infinity;
    const keptFrom = this.#oldestThatFits(kept);
    if (keptFrom === FIRST_OFFSET) return due;
    // A session may have come back meanwhile.
    starts.clear();
    const lost = new Map<Session, number>();
    const over = await store.trim(0n, now - fromMilliseconds(periodMs), (offset, _at, topic) => {
      if (offset >= keptFrom || !kept.has(offset)) return true;
      for (const session of readers!.subscribers(topic).filter(lacks(offset))) {
        lost.set(session, (lost.get(session) ?? 0) + 1);
      }
      return false;
    }).finally(() => {
      for (const [session, count] of lost) {
        context.subscriberLosses.ofSession(session, "deletions_full", count);
      }
    });
    return { removed: due.removed + over.removed, freed: due.freed + over.freed };
  }

  /** @param sizes the bytes of each marker, by its offset */
  #oldestThatFits(sizes: ReadonlyMap<Offset, number>): Offset {
    let room = Math.min(ROOM.bytes, ROOM.shareOfMaxBytes * (this.readers?.maxBytes ?? Infinity));
    for (const offset of Float64Array.from(sizes.keys()).sort().reverse()) {
      room -= sizes.get(offset)!;
      if (room < 0) return offset + 1;
    }
    return FIRST_OFFSET;
  }
}
