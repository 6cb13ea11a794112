/** What an import reads of its channel. A dry run takes no lock, so it has its own way to read. */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import {
  type ChannelCounters,
  type ChannelData,
  recordAt,
} from "../../storage/channels/channel_data.ts";
import type { Provider } from "../../storage/contract.ts";
import type { Message, Offset } from "../../storage/record.ts";

const TOPICS_AT_ONCE = 128;
const VALUE_BYTES_AT_ONCE = 1024 * 1024;
/** Each of these reads brings a whole value, which may be large. */
const VALUES_AT_ONCE = 32;

export interface ImportTarget {
  /** The channel's next offset before the import. */
  readonly next: Offset;
  note(store: string, topic: string): Promise<Message | undefined>;
  /** Yields what a `latest` channel holds for each of the topics, a few at a time. */
  values(topics: readonly string[]): AsyncIterable<(Message | undefined)[]>;
  /** Reads a record or a job. */
  messageAt(offset: Offset): Promise<Message | undefined>;
}

export function storeOf(provider: Provider, { name, type }: ChannelConfiguration) {
  return type === "append"
    ? provider.append(name)
    : type === "queue"
    ? provider.queue(name)
    : provider.latest(name);
}

export function openTarget(provider: Provider, channel: ChannelConfiguration): ImportTarget {
  const store = storeOf(provider, channel);
  const recordsFrom = async (offset: Offset) => {
    if (store.kind !== "append") return store.kind === "queue" ? store.read(offset, 1, 1) : [];
    const page = await store.readFrom(offset, 1, 1);
    return page.belowFloor ? [] : page.records;
  };
  return {
    next: store.next(),
    note: async (store, topic) => (await provider.latest(store).get(topic))?.message,
    async *values(topics) {
      const store = provider.latest(channel.name);
      for (let at = 0; at < topics.length;) {
        const filters = topics.slice(at, at + TOPICS_AT_ONCE).map((filter) => ({
          filter,
          from: 0,
          deletions: true,
        }));
        const sets = await store.readTogether?.(filters, VALUE_BYTES_AT_ONCE) ?? [];
        // A large value must be read alone.
        const found = sets.length > 0
          ? sets.map(([value]) => value)
          : [await store.get(topics[at])];
        at += found.length;
        yield found.map((value) => value?.message);
      }
    },
    messageAt: async (offset) =>
      (await recordsFrom(offset)).find((record) => record.offset === offset)?.message,
  };
}

/** `data` is undefined if no broker has run yet. */
export function inspectedTarget(
  data: ChannelData | undefined,
  channel: ChannelCounters,
): ImportTarget {
  const read = async (store: string, topic: string) => (await data?.value(store, topic))?.message;
  return {
    next: channel.next,
    note: read,
    async *values(topics) {
      for (let at = 0; at < topics.length; at += VALUES_AT_ONCE) {
        const part = topics.slice(at, at + VALUES_AT_ONCE);
        yield await Promise.all(part.map((topic) => read(channel.name, topic)));
      }
    },
    messageAt: async (offset) => data && (await recordAt(data, channel, offset))?.message,
  };
}
