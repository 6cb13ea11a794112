/** What an import reads of its channel. A dry run takes no lock, so it has its own way to read. */
import type { ChannelConfiguration } from "../../config/configuration.ts";
import {
  type ChannelCounters,
  type ChannelData,
  OvertakenByRetention,
} from "../../storage/channels/channel_data.ts";
import type { Provider } from "../../storage/contract.ts";
import { IMPORTED_LINES } from "../../storage/notes/broker_kinds.ts";
import { NoteStore } from "../../storage/notes/store.ts";
import type { Message, Offset, StoredRecord } from "../../storage/record.ts";
import { matches } from "../../topics/filter.ts";

const TOPICS_AT_ONCE = 128;
const BYTES_AT_ONCE = 1024 * 1024;
/** Each of these reads brings a whole value, which may be large. */
const VALUES_AT_ONCE = 32;

export interface ImportTarget {
  /** The channel's next offset before the import. */
  readonly next: Offset;
  /** Both read the notes of imported lines. */
  note(topic: string): Promise<Message | undefined>;
  notes(filter: string): AsyncIterable<Message>;
  /** Yields what a `latest` channel holds for each of the topics, a few at a time. */
  values(topics: readonly string[]): AsyncIterable<(Message | undefined)[]>;
  /** Yields the records or jobs that are left from `from` to before `end`. */
  records(from: Offset, end: Offset): AsyncIterable<StoredRecord>;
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
  const notes = new NoteStore(provider, IMPORTED_LINES);
  const recordsFrom = async (offset: Offset, most: number) => {
    if (store.kind === "latest") return [];
    if (store.kind === "queue") return await store.read(offset, most, BYTES_AT_ONCE);
    const page = await store.readFrom(offset, most, BYTES_AT_ONCE);
    return page.belowFloor ? [] : page.records;
  };
  return {
    next: store.next(),
    note: async (topic) => (await notes.values.get(topic))?.message,
    async *notes(filter) {
      for await (const { message } of notes.records(filter)) yield message;
    },
    async *values(topics) {
      const store = provider.latest(channel.name);
      for (let at = 0; at < topics.length;) {
        const filters = topics.slice(at, at + TOPICS_AT_ONCE).map((filter) => ({
          filter,
          from: 0,
          deletions: true,
        }));
        const sets = await store.readTogether?.(filters, BYTES_AT_ONCE) ?? [];
        // A large value must be read alone.
        const found = sets.length > 0
          ? sets.map(([value]) => value)
          : [await store.get(topics[at])];
        at += found.length;
        yield found.map((value) => value?.message);
      }
    },
    async *records(from, end) {
      for (let at = Math.max(from, store.floor()); at < end;) {
        const page: readonly StoredRecord[] = await recordsFrom(at, end - at);
        yield* page.filter(({ offset }) => offset < end);
        at = (page.at(-1)?.offset ?? end) + 1;
      }
    },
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
    note: (topic) => read(IMPORTED_LINES.store, topic),
    async *notes(filter) {
      const store = await data?.channel(IMPORTED_LINES.store);
      if (data === undefined || store === undefined) return;
      for await (const page of data.pages(store, { from: 0, end: Infinity, filters: [filter] })) {
        yield* page.flatMap((found) => "message" in found ? found.message : [])
          .filter(({ topic, payload }) => payload.length > 0 && matches(filter, topic));
      }
    },
    async *values(topics) {
      for (let at = 0; at < topics.length; at += VALUES_AT_ONCE) {
        const part = topics.slice(at, at + VALUES_AT_ONCE);
        yield await Promise.all(part.map((topic) => read(channel.name, topic)));
      }
    },
    async *records(from, end) {
      for (let at = Math.max(from, channel.floor); data !== undefined && at < end;) {
        try {
          for await (const page of data.pages(channel, { from: at, end })) {
            yield* page.filter((found) => "message" in found);
          }
          return;
        } catch (error) {
          if (!(error instanceof OvertakenByRetention)) throw error;
          at = error.floor;
        }
      }
    },
  };
}
