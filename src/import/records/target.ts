/** What an import reads of its channel. A dry run takes no lock, so it has its own way to read. */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import {
  type ChannelCounters,
  type ChannelData,
  recordAt,
} from "../../storage/channels/channel_data.ts";
import type { Provider } from "../../storage/contract.ts";
import type { Message, Offset } from "../../storage/record.ts";

export interface ImportTarget {
  /** The channel's next offset before the import. */
  readonly next: Offset;
  /** Reads a value of the channel, or one of the broker's notes. */
  value(store: string, topic: string): Promise<Message | undefined>;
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
    value: async (store, topic) => (await provider.latest(store).get(topic))?.message,
    messageAt: async (offset) =>
      (await recordsFrom(offset)).find((record) => record.offset === offset)?.message,
  };
}

/** `data` is undefined if no broker has run yet. */
export function inspectedTarget(
  data: ChannelData | undefined,
  channel: ChannelCounters,
): ImportTarget {
  return {
    next: channel.next,
    value: async (store, topic) => (await data?.value(store, topic))?.message,
    messageAt: async (offset) => data && (await recordAt(data, channel, offset))?.message,
  };
}
