/**
 * Checks at startup, and after a reload has added channels, that stored messages still fit the topic filters of the configured channels.
 * - A retained message whose topic now belongs to a channel is moved into that channel if its type
 *   is `latest`. For other types, the message is deleted. `ClaimedRetained` delays both removals.
 * - If a `latest` channel stores topics that its filter no longer matches, a warning is logged.
 */
import {
  isAtBound,
  type LatestStore,
  type PublishRow,
  StorageFailure,
  type ValueStamp,
} from "../../storage/contract.ts";
import { type Message, recordSize } from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import { publishedHeaders, remainingExpiry } from "../session/delivery.ts";
import type { Routes } from "../routes.ts";
import type { Destination, LatestDestination } from "../destination.ts";

const PAGE = 4_096;

const MOVED_AT_ONCE = 256;

interface ClaimSearch {
  readonly context: Context;
  readonly routes: Routes;
  readonly retained: LatestStore;
  /** The topics that clients publish to meanwhile. Their retained messages are outdated and not moved. */
  readonly published: ReadonlySet<string>;
  /** Returns true if a claimed message stays in the retained store for now. */
  keeps?(channel: Destination, found: ValueStamp, isCopied: boolean): boolean;
}

interface ClaimCounts {
  moved: number;
  dropped: number;
  /** The moved messages that are older than the channel's retention period. */
  past: number;
}

/**
 * A topic that has a retained message may now belong to a channel. New publishes go to the channel,
 * so nothing would ever replace the retained message. At startup, this runs before sessions are
 * restored, so that sessions receive the moved messages.
 * @throws StorageFailure if a channel has no space. The next start continues with the remaining
 *   messages.
 */
export async function settleClaims(search: ClaimSearch): Promise<void> {
  const { context, routes, retained } = search;
  const taken = new Map<Destination, ClaimCounts>();
  const scan = retained.topics([]);
  for (let topics; retained.size() > 0 && (topics = await scan.next(PAGE)).length > 0;) {
    for (const [channel, claimed] of Map.groupBy(topics, (topic) => routes.holder(topic))) {
      if (channel === undefined) continue;
      const counts = taken.getOrInsert(channel, { moved: 0, dropped: 0, past: 0 });
      await take(search, channel, claimed, counts).catch(async (error) => {
        throw await explained(error, search, channel);
      });
    }
  }
  for (const [channel, { moved, dropped, past }] of taken) {
    if (channel.kind === "latest" && moved + dropped > 0) {
      const fields = { channel: channel.name, moved, dropped };
      context.log.info("moved retained values into the channel that claims their topics", fields);
    }
    logDropped(context, channel, channel.kind === "latest" ? past : dropped);
  }
  for (const { channel, filters } of routes.placements()) {
    if (channel.kind !== "latest" || channel.store.size() === 0) continue;
    const values = await count(channel.store, filters).catch((error) => {
      // The provider has reported its damage, and a warning is no reason to refuse the start.
      if (channel.provider.damaged) return 0;
      throw error;
    });
    if (values === 0) continue;
    context.log.warn("a channel keeps values whose topics its filter does not match", {
      channel: channel.name,
      values,
    });
  }
}

export function logDropped(
  { log }: Context,
  { name: channel, kind }: Destination,
  values: number,
): void {
  if (values === 0) return;
  if (kind === "latest") {
    log.warn("a channel deletes retained values that are past its retention_period", {
      channel,
      values,
    });
  } else {
    log.warn(
      "deleted retained messages, because their topics now belong to an append or queue channel",
      {
        channel,
        moved: 0,
        dropped: values,
      },
    );
  }
}

/**
 * A `latest` channel gets a copy of each message first, so that a crash loses nothing. A message is
 * not copied if it has expired or the channel has a newer one. Only those that are copied are read,
 * because every start within a wait judges all the others again.
 */
async function take(
  { context, retained, published, keeps }: ClaimSearch,
  channel: Destination,
  topics: readonly string[],
  counts: ClaimCounts,
): Promise<void> {
  const isLatest = channel.kind === "latest";
  const stamps = await retained.stamps(topics);
  const held = isLatest ? await channel.store.stamps(topics, true) : [];
  const now = context.clock.wall();
  const isLive = (found: ValueStamp) =>
    !published.has(found.topic) && remainingExpiry(found, now) !== 0;
  // The broker's own states change without a client's publish, so they must not come back.
  const mayStay = (found: ValueStamp) => keeps && isLive(found) && !isSystem(found.topic);
  for (let first = 0; first < topics.length; first += MOVED_AT_ONCE) {
    const some = stamps.slice(first, first + MOVED_AT_ONCE);
    const tooOld = new Set<ValueStamp>();
    const moving = new Map<ValueStamp, Message>();
    if (isLatest) {
      for (const [at, found] of some.entries()) {
        const newest = held[first + at]?.timestamp ?? -1n;
        if (found === undefined || !isLive(found) || found.timestamp <= newest) continue;
        if (mayStay(found) && channel.isPast(found)) tooOld.add(found);
        else {
          const message = (await retained.get(found.topic))?.message;
          if (message !== undefined) moving.set(found, message);
        }
      }
      // No await may stand between this check and the write, or a newer publish could be overwritten.
      for (const found of moving.keys()) if (!isLive(found)) moving.delete(found);
      const messages = Array.from(moving.values(), (message) => asRecord(context, message));
      if (messages.length > 0) await store(channel, messages);
      counts.past += messages.filter((message) => channel.isPast(message)).length;
    }
    const stays = (found: ValueStamp) =>
      mayStay(found) && keeps!(channel, found, isLatest && !tooOld.has(found));
    const gone = some.filter((found) => found !== undefined).filter((found) => !stays(found));
    await retained.removeMany(gone.map(({ topic, offset }) => ({ topic, offset })));
    counts.moved += moving.size;
    counts.dropped += gone.filter((found) => !moving.has(found)).length;
  }
}

function asRecord({ ids }: Context, message: Message): Message {
  const { headers, messageId } = publishedHeaders(message.headers);
  const id = messageId ?? (message.messageId === "" ? ids.messageId() : message.messageId);
  return { ...message, headers, messageId: id };
}

async function store(channel: LatestDestination, messages: readonly Message[]): Promise<void> {
  const rows = messages.map((message): Extract<PublishRow, { kind: "set" }> => ({
    kind: "set",
    store: channel.store,
    message,
    offset: 0,
  }));
  const bytes = messages.reduce((sum, message) => sum + recordSize(message), 0);
  const failure = await new Promise<StorageFailure | undefined>((resolve) => {
    // The channel must hear of these values before it hears of the publishes that follow them.
    const settled = (failure: StorageFailure | undefined) => {
      if (failure === undefined) {
        for (const row of rows) channel.recorded(row.offset, row.message);
      }
      resolve(failure);
    };
    channel.provider.submit({ rows, bytes, settled });
  });
  if (failure !== undefined) throw failure;
}

async function explained(
  error: unknown,
  { routes, retained }: ClaimSearch,
  channel: Destination,
): Promise<unknown> {
  if (!isAtBound(error)) return error;
  const values = await count(retained, [], (topic) => routes.holder(topic) === channel);
  const [name, provider] = [channel.name, channel.provider.name].map((it) => JSON.stringify(it));
  const says = `channel ${name}: its storage provider ${provider} has no room for ${values} ` +
    "retained values of topics that the channel claims; " +
    "raise the provider's max_bytes, or narrow the channel's filter";
  return new StorageFailure("full", says, { cause: error });
}

async function count(
  values: LatestStore,
  outside: readonly string[],
  counts: (topic: string) => boolean = () => true,
): Promise<number> {
  const scan = values.topics(outside);
  let count = 0;
  for (;;) {
    const topics = await scan.next(PAGE);
    if (topics.length === 0) return count;
    count += topics.filter(counts).length;
  }
}
