import type { ShareConfiguration } from "../../../config/configuration.ts";
import {
  ageOf,
  isUndated,
  type Nanoseconds,
  toMilliseconds,
} from "../../../platform/time/clock.ts";
import { errorText } from "../../../platform/log/log.ts";
import type { Timer } from "../../../platform/time/timers.ts";
import { rangesEnd } from "../../../storage/sessions/acknowledged_ranges.ts";
import { allFlushed } from "../../../storage/contract/flushes.ts";
import { groupOfReader, groupReader } from "../../../storage/sessions/readers.ts";
import type { Context } from "../../context.ts";
import type { AbsenceWait } from "../../deletions/absence_wait.ts";
import type { Routes } from "../../routes.ts";
import type { Session } from "../../session/session.ts";
import type { ShareGroup } from "../../share/group.ts";
import type { Shares } from "../../share/shares.ts";
import { sharedInner } from "../../../topics/filter.ts";
import type { ReaderPosition } from "../append/acknowledged.ts";
import type { AppendChannel } from "../append/channel.ts";
import type { Channel } from "../channel.ts";
import type { RestoredHandover } from "./handovers.ts";
import { GroupReader } from "./reader.ts";
import { saveTo } from "../append/stored_position.ts";
import type { AttemptLimit } from "./attempts.ts";

/** This limit is needed because clients can create any number of groups. */
const MOST_EMPTY_GROUPS = 1_000;

/**
 * The minimum time, in ms, for which a consumer group without members keeps its read positions
 * after the broker starts. This gives its members time to reconnect, even after a long downtime.
 */
const RETURN_MS = 3_600_000;

/**
 * Manages the read positions of consumer groups. A consumer group is a shared subscription that
 * reads append channels. This class decides where a new group starts reading. It also deletes the
 * positions of groups that stay empty for `limits.max_session_expiry`.
 */
export class ConsumerGroups {
  /** The key is the group's name, `$share/<ShareName>/<filter>`. */
  readonly #readers = new Map<string, GroupReader[]>();
  /**
   * For each consumer group without members, the timer that will delete its read positions. The
   * group that has been empty longest comes first.
   */
  readonly #empty = new Map<string, Timer>();

  constructor(
    private readonly context: Context,
    private readonly routes: Routes<Channel>,
    private readonly shares: Shares,
    private readonly configuration: ShareConfiguration,
  ) {}

  *readers(): Iterable<GroupReader> {
    for (const readers of this.#readers.values()) yield* readers;
  }

  #of(name: string): readonly GroupReader[] {
    return this.#readers.get(name) ?? [];
  }

  /**
   * Stores an initial read position for the consumer group `name` in each matching append channel.
   * Existing positions are not changed. The caller must keep the group locked until the subscribing
   * session has joined it.
   * @param fromNow true to start at the end of each channel
   * @throws StorageFailure
   */
  async open(name: string, fromNow: boolean): Promise<void> {
    for (const channel of this.routes.touched(sharedInner(name)!)) {
      if (channel.kind !== "append") continue;
      if (this.#of(name).some((reader) => reader.channel === channel)) continue;
      const position = { offset: fromNow ? channel.store.next() : channel.groupStart };
      await saveTo(channel.store, groupReader(name), this.context.clock)(position, "answering");
      this.#add(name, channel, position, channel.end);
    }
  }

  /** Waits until the positions with which the group began are on the disk. */
  flushed(name: string): Promise<unknown> | undefined {
    return allFlushed(this.#of(name).map((reader) => reader.channel.provider.flushes?.of(reader)));
  }

  opened(names: readonly string[]): void {
    for (const name of names) this.#membersChanged(name);
  }

  #add(name: string, channel: AppendChannel, position: ReaderPosition, owedFrom?: number): void {
    // A reload and a SUBSCRIBE can open the same group at the same time.
    if (this.#of(name).some((reader) => reader.channel === channel)) return;
    const group = this.shares.make(name);
    const several = this.routes.touched(group.filter).filter(({ kind }) => kind !== "queue");
    const options = { ...this.configuration, several: several.length > 1, limit: this.#limit() };
    const reader = new GroupReader(group, channel, position, options, this.context);
    reader.oweFrom(owedFrom ?? channel.owedBeforeStart(groupReader(name)));
    channel.provider.flushes?.wrote(reader);
    this.#readers.set(name, [...this.#of(name), reader]);
    group.membersChanged = () => this.#membersChanged(name);
    group.awaitsRecords = (topic) => {
      const holder = this.routes.holder(topic);
      return holder?.kind === "latest" && holder.older?.holdsBackGroup(group) === true;
    };
  }

  /** Returns undefined if no limit is configured. */
  #limit(): AttemptLimit | undefined {
    const { maxAttempts, deadLetterChannel } = this.configuration;
    if (maxAttempts === undefined || deadLetterChannel === undefined) return undefined;
    const placement = this.routes.placement(deadLetterChannel);
    if (placement?.channel.kind !== "append") throw new TypeError("the channel was not checked");
    return { maxAttempts, into: placement.channel, prefix: placement.filters[0].slice(0, -1) };
  }

  /** Resolves when the writes have succeeded or failed. */
  async flush(session: Session): Promise<void> {
    if (this.#readers.size === 0) return;
    const readers = [...session.subscriptions.keys()].flatMap((filter) => this.#of(filter));
    await Promise.all(
      readers.map((reader) => this.context.drain.write(reader.position, "departed")),
    );
  }

  // ---------------------------------------------------------------------------------- forgetting

  #membersChanged(name: string): void {
    const readers = this.#of(name);
    this.#empty.get(name)?.cancel();
    this.#empty.delete(name);
    if (readers.length === 0 || readers[0].group.size > 0) return;
    for (const reader of readers) reader.position.seen();
    this.#expireIn(name, this.context.limits.maxSessionExpiryMs);
    if (this.#empty.size <= MOST_EMPTY_GROUPS) return;
    const [oldest] = this.#empty.keys();
    void this.#expire(oldest, `more than ${MOST_EMPTY_GROUPS} groups have no member`);
  }

  #expireIn(name: string, delayMs: number): void {
    const expire = () => void this.#expire(name, "no member within limits.max_session_expiry");
    this.#empty.set(name, this.context.timers.after(delayMs, expire));
  }

  async #expire(name: string, why: string): Promise<void> {
    const { log } = this.context;
    this.#empty.get(name)?.cancel();
    this.#empty.delete(name);
    for (const reader of this.#of(name)) {
      const names = { group: name, channel: reader.channel.name };
      try {
        if (await this.forget(reader)) {
          log.warn(
            "deleted the position of a group without members; a new member begins at the channel's start",
            { ...names, why },
          );
        }
      } catch (error) {
        log.error("cannot remove the position of a group", { ...names, error: errorText(error) });
      }
    }
  }

  /**
   * Returns false and deletes nothing if the group still has a member.
   * @throws StorageFailure
   */
  async forget(reader: GroupReader): Promise<boolean> {
    const { group, group: { name } } = reader;
    const unlock = await this.shares.lock([name]);
    try {
      if (group.size > 0) return false;
      if (!this.#of(name).includes(reader)) return true;
      await reader.forget();
      this.#remove(group, reader);
      return true;
    } finally {
      unlock();
    }
  }

  #remove(group: ShareGroup, reader: GroupReader): void {
    const others = this.#of(group.name).filter((each) => each !== reader);
    if (others.length > 0) return void this.#readers.set(group.name, others);
    this.#readers.delete(group.name);
    this.#membersChanged(group.name);
    this.shares.forgetIfEmpty(group);
  }

  // ------------------------------------------------------------------------------- start and stop

  /**
   * Loads the read positions of all consumer groups at startup. Call it after the sessions are
   * loaded and before the first publish.
   *
   * Older broker versions stored a group's undelivered messages instead of a position. Such a group
   * starts reading at the end of the channel, so that it does not get those messages twice.
   */
  async restore(
    channels: readonly AppendChannel[],
    handovers: readonly RestoredHandover[],
    wait?: AbsenceWait,
  ): Promise<void> {
    const { clock, limits, log } = this.context;
    const seen = new Map<string, Nanoseconds>();
    for (const channel of channels) {
      const { store } = channel;
      if (store.positionCount() === 0) continue;
      for (const position of await store.lowestPositions(store.positionCount())) {
        const { reader, offset, acknowledgedRanges, lastSeen } = position;
        const name = groupOfReader(reader);
        if (name === undefined || sharedInner(name) === undefined) continue;
        const sound = rangesEnd(offset, acknowledgedRanges) <= store.next();
        this.#add(name, channel, sound ? position : { offset: Math.min(offset, store.next()) });
        const now = clock.wall();
        const undated = isUndated(lastSeen, now);
        if (undated) {
          await store.savePosition({ ...position, lastSeen: now }, "departed").catch((error) =>
            log.error("a retention sweep failed; it runs again at its next turn", {
              channel: channel.name,
              reader,
              error: errorText(error),
            })
          );
        }
        const at = undated ? now : lastSeen;
        if (at >= (seen.get(name) ?? at)) seen.set(name, at);
      }
    }
    for (const { name, size } of [...this.shares.values()]) {
      if (size > 0) await this.open(name, true);
    }
    for (const [name, ofGroup] of Map.groupBy(handovers, ({ group }) => group)) {
      for (const reader of this.#of(name)) {
        reader.restoreHandovers(ofGroup.filter(({ channel }) => channel === reader.channel.name));
      }
    }
    for (const [name, at] of [...seen].sort(([, a], [, b]) => Number(a - b))) {
      if (this.shares.get(name)?.size !== 0 || this.#empty.has(name)) continue;
      const leftMs = () => limits.maxSessionExpiryMs - toMilliseconds(ageOf(at, clock.wall()));
      const expireIn = (delayMs: number) => this.#expireIn(name, delayMs);
      if (wait === undefined) expireIn(Math.max(RETURN_MS, leftMs()));
      else this.#empty.set(name, wait.hold({ leftMs, expireIn, bytes: () => 0 }));
    }
  }

  async stop(): Promise<void> {
    for (const timer of this.#empty.values()) timer.cancel();
    await Promise.all([...this.readers()].map(async (reader) => {
      if (reader.group.size > 0) reader.position.seen();
      await this.context.drain.write(reader.position, "departed");
      reader.close();
    }));
  }
}
