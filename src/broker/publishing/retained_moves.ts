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
} from "../../storage/contract.ts";
import { type Message, recordSize, type StoredRecord } from "../../storage/record.ts";
import { isSystem } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import { isExpired, publishedHeaders } from "../session/delivery.ts";
import type { Routes } from "../routes.ts";
import type { Destination, LatestDestination } from "../destination.ts";

const PAGE = 4_096;

const MOVED_AT_ONCE = 256;

/** Returns true if a claimed message stays in the retained store for now. */
type KeepsClaimed = (channel: Destination, found: StoredRecord, isCopied: boolean) => boolean;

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
 * @param published the topics that clients publish to while this function runs. Their retained
 *   messages are outdated and are not moved.
 * @throws StorageFailure if a channel has no space. The next start continues with the remaining
 *   messages.
 */
export async function settleClaims(
  context: Context,
  routes: Routes,
  retained: LatestStore,
  published: ReadonlySet<string>,
  keeps?: KeepsClaimed,
): Promise<void> {
  const taken = new Map<Destination, ClaimCounts>();
  if (retained.size() > 0) await takeOver(context, routes, retained, published, taken, keeps);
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
    log.warn("dropped retained values of topics that a channel claims", {
      channel,
      moved: 0,
      dropped: values,
    });
  }
}

async function takeOver(
  context: Context,
  routes: Routes,
  retained: LatestStore,
  published: ReadonlySet<string>,
  taken: Map<Destination, ClaimCounts>,
  keeps: KeepsClaimed | undefined,
): Promise<void> {
  const scan = retained.topics([]);
  for (;;) {
    const topics = await scan.next(PAGE);
    if (topics.length === 0) return;
    const claimed = Map.groupBy(
      topics.filter((topic) => routes.holder(topic) !== undefined),
      (topic) => routes.holder(topic)!,
    );
    for (const [channel, of] of claimed) {
      const so = taken.get(channel) ?? { moved: 0, dropped: 0, past: 0 };
      taken.set(channel, so);
      for (let at = 0; at < of.length; at += MOVED_AT_ONCE) {
        const some = of.slice(at, at + MOVED_AT_ONCE);
        await take(context, retained, channel, some, published, so, keeps).catch(async (error) => {
          throw await explained(error, routes, retained, channel);
        });
      }
    }
  }
}

/**
 * A `latest` channel gets a copy of each message first, so that a crash loses nothing. A message is
 * not copied if it has expired or the channel has a newer one.
 */
async function take(
  context: Context,
  retained: LatestStore,
  channel: Destination,
  topics: readonly string[],
  published: ReadonlySet<string>,
  taken: ClaimCounts,
  keeps: KeepsClaimed | undefined,
): Promise<void> {
  // The broker's own states change without a client's publish, so they must not come back.
  const mayStay = (message: Message) =>
    keeps !== undefined && !published.has(message.topic) && !isSystem(message.topic) &&
    !isExpired(message, context.clock.wall());
  const all: StoredRecord[] = [];
  const tooOld = new Set<StoredRecord>();
  let moving: StoredRecord[] = [];
  for (const topic of topics) {
    let found = await retained.get(topic);
    if (found === undefined) continue;
    // A batch of pictures need not be in memory if none of them moves.
    if (channel.kind !== "latest") {
      found = { ...found, message: { ...found.message, payload: new Uint8Array() } };
    }
    all.push(found);
    if (channel.kind !== "latest" || !await isNews(context, channel, found.message)) continue;
    if (mayStay(found.message) && channel.isPast(found.message)) tooOld.add(found);
    else moving.push(found);
  }
  // No await may stand between this check and the write, or a newer publish could be overwritten.
  moving = moving.filter(({ message }) => !published.has(message.topic));
  if (channel.kind === "latest" && moving.length > 0) {
    await store(channel, moving.map(({ message }) => asRecord(context, message)));
    taken.past += moving.filter(({ message }) => channel.isPast(message)).length;
  }
  const gone = all.filter((found) =>
    !mayStay(found.message) ||
    !keeps!(channel, found, channel.kind === "latest" && !tooOld.has(found))
  );
  if (gone.length > 0) {
    await retained.removeMany(gone.map(({ offset, message: { topic } }) => ({ topic, offset })));
  }
  taken.moved += moving.length;
  taken.dropped += new Set(gone).difference(new Set(moving)).size;
}

async function isNews(
  { clock }: Context,
  channel: LatestDestination,
  message: Message,
): Promise<boolean> {
  if (isExpired(message, clock.wall())) return false;
  const held = await channel.store.get(message.topic);
  return held === undefined || held.message.timestamp < message.timestamp;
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
  routes: Routes,
  retained: LatestStore,
  channel: Destination,
): Promise<unknown> {
  if (!isAtBound(error)) return error;
  const values = await count(retained, [], (topic) => routes.holder(topic) === channel);
  const says = `channel ${JSON.stringify(channel.name)}: its storage provider ` +
    `${
      JSON.stringify(channel.provider.name)
    } has no room for ${values} retained values of topics ` +
    "that the channel claims; raise the provider's max_bytes, or narrow the channel's filter";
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
