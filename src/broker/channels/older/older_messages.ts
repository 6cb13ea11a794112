import { errorText } from "../../../platform/log/log.ts";
import { type Problem, warning } from "../../../platform/problem.ts";
import { adjustForClockStep, type Nanoseconds } from "../../../platform/time/clock.ts";
import {
  FIRST_OFFSET,
  type Message,
  type Offset,
  type StoredRecord,
} from "../../../storage/record.ts";
import { liveQueues } from "../../broadcast/live_queue.ts";
import { logReaders } from "../../broadcast/log_reader.ts";
import type { Context } from "../../context.ts";
import type { Routes } from "../../routes.ts";
import type { Session } from "../../session/session.ts";
import type { ShareGroup } from "../../share/group.ts";
import type { AppendChannel } from "../append/channel.ts";
import type { Channel } from "../channel.ts";
import type { LatestChannel } from "../latest/channel.ts";
import { EarlierLog } from "./earlier_log.ts";

const SCAN_VALUES = 256;

interface EarlierValue {
  readonly channel: LatestChannel;
  readonly offset: Offset;
}

export function olderMessagesOf(
  channel: AppendChannel | LatestChannel,
  context: Context,
): OlderMessages {
  return channel.older ??= new OlderMessages(channel, context);
}

/**
 * Keeps each topic in order when a channel is added or widened. The topic's older messages stay where
 * they were stored, and a session's sources take turns without regard to age. So:
 *
 * - The channel sends a reader nothing until that has been sent its older queue of broadcasts, and its
 *   records of these topics in less specific `append` channels.
 * - A message in the channel removes the topic's value from a less specific `latest` channel.
 * - A reader is not sent a retained message that was moved into the channel after a newer broadcast.
 *
 * Nothing is stored for this, because each start finds the older messages again.
 */
export class OlderMessages {
  /** The topics that were published to while the older messages are not known yet, as during a reload. */
  #publishedEarly: Set<string> | undefined;
  /** For each reader, returns true once the older part of its queue has been sent. */
  readonly #queues = new WeakMap<Session | ShareGroup, () => boolean>();
  #logs: readonly EarlierLog[] = [];
  readonly #values = new Map<string, EarlierValue[]>();
  /** The newest time of each topic's broadcasts without RETAIN that a start has found in queues. */
  readonly #queuedAt = new Map<string, Nanoseconds>();
  /** The values below this offset were in the channel when a start found those broadcasts. */
  #inheritedBelow: Offset = 0;
  /** The sessions whose queues had such broadcasts. */
  readonly #hadQueued = new WeakSet<Session>();
  /** The values that a reload has moved in, and the sessions that had them as retained messages. */
  #moved:
    | { from: Offset; below: Offset; except: Set<string>; sessions: WeakSet<Session> }
    | undefined;
  /** The readers that wait for a search, or for the older messages to be known. */
  readonly #waiting = new Set<{ roomMade(): void }>();
  /** The `latest` channels that could not be searched, so that their values are not removed. */
  readonly #unsearched = new Set<string>();

  constructor(
    private readonly channel: AppendChannel | LatestChannel,
    private readonly context: Context,
  ) {}

  // -------------------------------------------------------------------------------------- finding

  /** Holds all readers back until `release`. */
  hold(): void {
    this.#publishedEarly = new Set();
  }

  release(): void {
    const published = this.#publishedEarly ?? [];
    this.#publishedEarly = undefined;
    for (const topic of published) this.published(topic);
    this.#wake();
  }

  /** Takes all that is now in the session's queues for older. */
  followQueuesOf(session: Session): void {
    const live = liveQueues.of(session);
    const log = logReaders.of(session);
    const point = live?.end;
    const end = log?.end ?? 0;
    const isSent = () => live?.hasSent(point!) ?? log?.hasSent(end) ?? true;
    if (!isSent()) this.#queues.set(session, isSent);
  }

  followQueuesOfGroup(group: ShareGroup): void {
    this.#queues.set(group, group.watchQueued());
  }

  /** Takes a broadcast of one of the channel's topics, which a start has put into a session's queue or window. */
  restored(session: Session, { offset, message }: StoredRecord): void {
    this.#queues.set(session, () => logReaders.of(session)?.hasSent(offset + 1) ?? true);
    if (this.channel.kind !== "latest" || message.retain) return;
    this.#hadQueued.add(session);
    this.#queuedAt.set(message.topic, message.timestamp);
    this.#inheritedBelow = this.channel.store.next();
  }

  /** Says that the values from the offset `from` on have been moved in, unless a client has published them. */
  moved(from: Offset, except: Set<string>, sessions: WeakSet<Session>): void {
    this.#moved = { from, below: this.channel.store.next(), except, sessions };
  }

  /** Looks at the less specific channels, whose earlier publishes must be stored. A failure is logged. */
  async findInOthers(
    others: ReadonlyMap<Channel, readonly string[]>,
    routes: Routes<Channel>,
  ): Promise<void> {
    for (const [other, filters] of others) {
      if (other.kind === "latest") {
        this.#unsearched.delete(other.name);
        await this.#findValues(other, filters, routes).catch((error) => {
          this.#unsearched.add(other.name);
          this.#failed(other, error);
        });
      } else if (other.kind === "append") {
        const searched = (error?: unknown) => {
          if (error !== undefined) this.#failed(other, error);
          this.#logs = this.#logs.filter((log) => !log.isClear);
          this.#wake();
        };
        const log = new EarlierLog(other, filters, searched);
        if (!log.isClear) this.#logs = [...this.#logs, log];
      }
    }
  }

  async #findValues(
    other: LatestChannel,
    filters: readonly string[],
    routes: Routes<Channel>,
  ): Promise<void> {
    const { channel } = this;
    for (const filter of other.store.size() === 0 ? [] : filters) {
      const scan = other.store.scan(filter, FIRST_OFFSET, true);
      for (let page; (page = await scan.next(SCAN_VALUES)).length > 0;) {
        const taken = page.filter(({ message }) => routes.holder(message.topic) === channel);
        for (const { offset, message } of taken) {
          this.#values.getOrInsert(message.topic, []).push({ channel: other, offset });
        }
        if (channel.kind !== "latest" || taken.length === 0) continue;
        // A crash may have come between a newer value and the removal.
        const own = await channel.store.stamps(taken.map(({ message }) => message.topic));
        taken.forEach(({ message: { topic, timestamp } }, i) => {
          if ((own[i]?.timestamp ?? 0n) > timestamp) this.published(topic);
        });
      }
    }
  }

  // ----------------------------------------------------------------------------------- delivering

  /** Call it for each message that the channel has stored. */
  published(topic: string): void {
    this.#publishedEarly?.add(topic);
    const values = this.#values.size === 0 ? undefined : this.#values.get(topic);
    if (values === undefined) return;
    this.#values.delete(topic);
    for (const { channel, offset } of values) {
      channel.replaced.add(topic);
      channel.store.removeMany([{ topic, offset }]).catch((error) => this.#failed(channel, error));
    }
  }

  /** Returns true if the session has had this value, or a newer message, as a broadcast. */
  hasHad(session: Session, offset: Offset, { topic, timestamp }: Message): boolean {
    const moved = this.#moved;
    if (moved?.sessions.has(session) && offset >= moved.from && offset < moved.below) {
      return !moved.except.has(topic);
    }
    return offset < this.#inheritedBelow && this.#hadQueued.has(session) &&
      adjustForClockStep(timestamp) < adjustForClockStep(this.#queuedAt.get(topic) ?? timestamp);
  }

  /** Returns true if the channel must send the session nothing yet. Its parked sources are woken later. */
  holdsBack(session: Session): boolean {
    const isPlain = this.#publishedEarly === undefined && this.#logs.length === 0;
    if (isPlain && !this.#queues.has(session)) return false;
    const { outbox } = session;
    const isHeld = this.#holds(session, outbox, (log) => log.consumer(session)?.unsent);
    if (isHeld) outbox.wakeAfter(this, () => this.holdsBack(session));
    return isHeld;
  }

  /** Like `holdsBack`. The group must ask again after each of its turns. */
  holdsBackGroup(group: ShareGroup): boolean {
    return this.#holds(group, group, (log) => group.unsentIn(log));
  }

  #holds(
    reader: Session | ShareGroup,
    waiter: { roomMade(): void },
    unsentIn: (log: AppendChannel) => Offset | undefined,
  ): boolean {
    if (this.#queues.get(reader)?.() === false) return true;
    this.#queues.delete(reader);
    const isHeld = this.#publishedEarly !== undefined ||
      this.#logs.some((log) => log.mayHaveFrom(unsentIn(log.channel) ?? Infinity));
    if (!isHeld) return false;
    if (this.#publishedEarly !== undefined || this.#logs.some((log) => log.isSearching)) {
      this.#waiting.add(waiter);
    }
    return true;
  }

  #wake(): void {
    for (const waiter of this.#waiting) waiter.roomMade();
    this.#waiting.clear();
  }

  /** The other failures reverse no topic: readers then wait longer, or a replaced value stays hidden. */
  problem(): Problem | undefined {
    if (this.#unsearched.size === 0) return undefined;
    const { name } = this.channel;
    const text = `Channel ${name} could not read the older values of its topics in ` +
      `${
        [...this.#unsearched].join(", ")
      }, so subscribers may get outdated ones. Restart the broker`;
    return { ...warning("outdated_values", name, text), alert: { atOnce: true } };
  }

  #failed(other: Channel, error: unknown): void {
    this.context.log.warn("cannot find or remove the older messages of a channel's topics", {
      channel: this.channel.name,
      stored_in: other.name,
      error: errorText(error),
    });
  }
}

/** Finds what less specific channels have of the topics of these channels. */
export async function findOlderInChannels(
  channels: readonly Channel[],
  routes: Routes<Channel>,
  context: Context,
): Promise<void> {
  for (const [channel, others] of earlierHolders(routes)) {
    if (channels.includes(channel)) {
      await olderMessagesOf(channel, context).findInOthers(others, routes);
    }
  }
}

/** For each channel that takes topics from less specific ones, returns those with the filters of these topics. */
export function earlierHolders(
  routes: Routes<Channel>,
): Map<AppendChannel | LatestChannel, Map<Channel, string[]>> {
  const found = new Map<AppendChannel | LatestChannel, Map<Channel, string[]>>();
  for (const { channel: other, filters } of routes.placements()) {
    if (other.kind === "queue") continue;
    for (const { filter, value: { channel, deadLetter } } of filters.flatMap((each) =>
      routes.holding(each)
    )) {
      if (channel === other || channel.kind === "queue" || deadLetter) continue;
      found.getOrInsert(channel, new Map()).getOrInsert(other, []).push(filter);
    }
  }
  return found;
}
