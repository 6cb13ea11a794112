import type { Configuration } from "../../config/configuration.ts";
import { Serial } from "../../platform/async/serial.ts";
import {
  adjustForClockStep,
  EARLIEST_TRUE_TIME,
  type Nanoseconds,
  toMilliseconds,
} from "../../platform/time/clock.ts";
import type { ClockStep } from "../../platform/time/stepping_clock.ts";
import type { Provider } from "../../storage/contract.ts";
import { PLACEMENTS } from "../../storage/notes/broker_kinds.ts";
import type { NoteOf } from "../../storage/notes/kind.ts";
import { READER_NOTES, storeRows } from "../../storage/notes/rows.ts";
import { NoteStore, type WrittenNote } from "../../storage/notes/store.ts";
import { hasEarlierStore } from "../../storage/opening/earlier_store.ts";
import type { Offset } from "../../storage/record.ts";
import { intersects } from "../../topics/filter.ts";
import type { AppendChannel } from "../channels/append/channel.ts";
import type { AckDrain, Flushable } from "../drain.ts";
import type { Session } from "../session/session.ts";

type NotedPlacement = WrittenNote<NoteOf<typeof PLACEMENTS>[number]>;

/**
 * Remembers at which offset a start has placed the absent subscribers of a changed channel. Storage may
 * have no room for a fleet's positions, and a later start then takes the offset from this one note. The
 * notes are stored with the sessions, since a channel's own provider may forget everything at a restart.
 */
export class Placements implements Flushable {
  readonly label = "the offsets of absent subscribers in changed channels";
  /** The oldest placement of each note comes first. */
  readonly #notes = new Map<string, readonly NotedPlacement[]>();
  readonly #unwritten = new Set<string>();
  readonly #ofThisRun = new WeakSet<NotedPlacement>();
  readonly #writes = new Serial();

  /** @param provider the one that stores the sessions */
  constructor(private readonly provider: Provider, private readonly drain: AckDrain) {}

  /** @throws StorageFailure */
  async load(storage: Configuration["storage"]): Promise<void> {
    if (!hasEarlierStore(this.provider, storage, READER_NOTES)) return;
    const store = await NoteStore.open(this.provider, PLACEMENTS);
    for await (const { topic, note } of store.sound("placements/#")) this.#notes.set(topic, note);
  }

  /**
   * Returns the offset for each of the `lacking` sessions. It is the channel's end, unless an earlier
   * start has placed the session. A failed write is logged and retried.
   * @param subscribers the channel's stored subscribers
   * @param lacking those of them that have no position
   */
  async place(
    channel: AppendChannel,
    subscribers: readonly Session[],
    lacking: readonly Session[],
    now: Nanoseconds,
  ): Promise<(session: Session) => Offset> {
    const { name, end, policy: { filters } } = channel;
    const topic = `placements/${encodeURIComponent(name)}`;
    const stored = this.#notes.get(topic) ?? [];
    const placementOf = (session: Session) => stored.find((each) => describes(each, session));
    const used = new Set(subscribers.map(placementOf));
    let kept = stored.filter((each) => used.has(each));
    const unplaced = lacking.filter((session) => placementOf(session) === undefined);
    if (unplaced.length > 0) {
      const nowMs = toMilliseconds(now);
      // The clock may have gone back since a session left.
      const at = unplaced.reduce((last, each) => Math.max(last, leftAt(each)), nowMs);
      const added = { filters, offset: end, ...nowMs >= EARLIEST_TRUE_TIME && { at } };
      this.#ofThisRun.add(added);
      const replaces = (each: NotedPlacement) =>
        each.offset === end && each.filters.every((filter) => filters.includes(filter));
      kept = [...kept.filter((each) => !replaces(each)), added];
    }
    if (unplaced.length > 0 || kept.length < stored.length) {
      this.#set(topic, kept);
      await this.drain.write(this, "answering");
    }
    return (session) => Math.min(placementOf(session)?.offset ?? end, end);
  }

  /** The times at which sessions have left in this run move forward with the clock, so these must too. */
  followStep({ by }: Pick<ClockStep, "by">): void {
    if (by < 0n) return;
    for (const [topic, all] of this.#notes) {
      const last = all.at(-1);
      if (last?.at === undefined || !this.#ofThisRun.has(last)) continue;
      const moved = { ...last, at: last.at + toMilliseconds(by) };
      this.#ofThisRun.add(moved);
      this.#set(topic, all.with(-1, moved));
    }
  }

  #set(topic: string, all: readonly NotedPlacement[]): void {
    this.#notes.set(topic, all);
    this.#unwritten.add(topic);
    this.drain.add(this);
  }

  get dirty(): boolean {
    return this.#unwritten.size > 0;
  }

  /** @throws StorageFailure */
  flush(): Promise<void> {
    return this.#writes.run(async () => {
      const store = await NoteStore.open(this.provider, PLACEMENTS);
      for (const topic of this.#unwritten) {
        const all = this.#notes.get(topic)!;
        const row = {
          ...all.length === 0 ? store.deletion(topic) : store.row(topic, all),
          // It stands in for positions, and so may use the reserve as those do.
          usesReserve: true,
        };
        const stored = storeRows(this.provider, [row]);
        this.provider.hurry?.();
        await stored;
        if (this.#notes.get(topic) === all) this.#unwritten.delete(topic);
      }
    });
  }
}

/** True if the session has been absent since the placement, and subscribes to its topics. */
function describes({ filters, at }: NotedPlacement, session: Session): boolean {
  // An unset clock does not tell which came first, and an older offset skips no record.
  const hasLeftLater = at !== undefined && leftAt(session) > at;
  return !hasLeftLater &&
    session.subscriptions.keys().some((filter) =>
      filters.some((claim) => intersects(claim, filter))
    );
}

function leftAt({ lifetime }: Session): number {
  return toMilliseconds(adjustForClockStep(lifetime.awaySince));
}
