import type { ShareConfiguration } from "../../config/configuration.ts";
import { ageOf, toMilliseconds } from "../../platform/clock.ts";
import { errorText } from "../../platform/log.ts";
import type { Timer } from "../../platform/timers.ts";
import { rangesEnd } from "../../storage/acknowledged_ranges.ts";
import { groupOfReader, groupReader } from "../../storage/readers.ts";
import type { Context } from "../context.ts";
import type { Routes } from "../routes.ts";
import type { Session } from "../session/session.ts";
import type { ShareGroup } from "../share/group.ts";
import { sharedInner, type Shares } from "../share/shares.ts";
import type { Standing } from "./acknowledged.ts";
import type { AppendChannel } from "./append.ts";
import type { Channel } from "./channel.ts";
import type { HandedByGroup } from "./group_handovers.ts";
import { GroupReader } from "./group_reader.ts";
import { saveTo } from "./stored_position.ts";

/** Groups without a member that keep their positions: clients choose the names, and may make up any. */
const MOST_EMPTY_GROUPS = 1_000;

/** After a start every group is kept at least this long, whatever the clock says of its last member. */
const RETURN_MS = 3_600_000;

/**
 * The shared groups that read append channels: where a new one begins, and when its positions are
 * forgotten. They outlive the sessions of its members by `limits.max_session_expiry`.
 */
export class ConsumerGroups {
  /** By the group's name, `$share/<ShareName>/<filter>`. */
  readonly #readers = new Map<string, GroupReader[]>();
  /** Those without a member, the one that has been so longest first. */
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
   * Gives the group a stored position in each append channel that its filter reaches. The caller holds the
   * group's lock until its member has joined. `fromNow`: a new position is at the end.
   * @throws StorageFailure
   */
  async open(name: string, fromNow: boolean): Promise<void> {
    for (const channel of this.routes.touched(sharedInner(name)!)) {
      if (channel.kind !== "append") continue;
      if (this.#of(name).some((reader) => reader.channel === channel)) continue;
      const standing = { offset: fromNow ? channel.store.next() : channel.groupStart };
      await saveTo(channel.store, groupReader(name), this.context.clock)(standing, "answering");
      this.#add(name, channel, standing);
    }
  }

  /** The SUBSCRIBE that opened these is over; a group that nobody joined has no member from now on. */
  opened(names: readonly string[]): void {
    for (const name of names) this.#membersChanged(name);
  }

  #add(name: string, channel: AppendChannel, standing: Standing): void {
    const group = this.shares.make(name);
    const several = this.routes.touched(group.filter).filter(({ kind }) => kind !== "queue");
    const options = { ...this.configuration, several: several.length > 1 };
    const reader = new GroupReader(group, channel, standing, options, this.context);
    this.#readers.set(name, [...this.#of(name), reader]);
    group.membersChanged = () => this.#membersChanged(name);
  }

  /** Resolves when what the groups of `session` have acknowledged is stored, or the store has refused. */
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
          log.warn("forgot the position of a group", { ...names, why });
        }
      } catch (error) {
        log.error("cannot remove the position of a group", { ...names, error: errorText(error) });
      }
    }
  }

  /** Removes a group's position in one channel. False: it has a member. @throws StorageFailure */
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
   * Brings the positions back, after the sessions and before the first publish. A stored group without a
   * position comes from a version that copied records into the broadcast log: what it was owed is there,
   * so it reads the channel from its end.
   */
  async restore(
    channels: readonly AppendChannel[],
    handed: readonly HandedByGroup[],
  ): Promise<void> {
    const { clock, limits } = this.context;
    const ages = new Map<string, number>();
    for (const channel of channels) {
      const { store } = channel;
      if (store.positionCount() === 0) continue;
      for (const position of await store.lowestPositions(store.positionCount())) {
        const { reader, offset, acknowledgedRanges, lastSeen } = position;
        const name = groupOfReader(reader);
        if (name === undefined || sharedInner(name) === undefined) continue;
        const sound = rangesEnd(offset, acknowledgedRanges) <= store.next();
        this.#add(name, channel, sound ? position : { offset: Math.min(offset, store.next()) });
        const ageMs = toMilliseconds(ageOf(lastSeen, clock.wall()));
        ages.set(name, Math.min(ages.get(name) ?? Infinity, ageMs));
      }
    }
    for (const { name, size } of [...this.shares.values()]) {
      if (size > 0) await this.open(name, true);
    }
    for (const [name, ofGroup] of Map.groupBy(handed, ({ group }) => group)) {
      for (const reader of this.#of(name)) {
        reader.restoreHandovers(ofGroup.filter(({ channel }) => channel === reader.channel.name));
      }
    }
    for (const [name, ageMs] of [...ages].sort(([, a], [, b]) => b - a)) {
      if (this.shares.get(name)!.size > 0) continue;
      this.#expireIn(name, Math.max(RETURN_MS, limits.maxSessionExpiryMs - ageMs));
    }
  }

  /** Stores every position, and reads no more. */
  async stop(): Promise<void> {
    for (const timer of this.#empty.values()) timer.cancel();
    await Promise.all([...this.readers()].map(async (reader) => {
      if (reader.group.size > 0) reader.position.seen();
      await this.context.drain.write(reader.position, "departed");
      reader.close();
    }));
  }
}
