import type { ChannelConfiguration, StorageConfiguration } from "../../config/configuration.ts";
import type { Provider } from "../../storage/contract.ts";
import { matches } from "../../topics/filter.ts";
import type { Broadcast } from "../broadcast/broadcast.ts";
import type { Context } from "../context.ts";
import type { Placement } from "../routes.ts";
import { AppendChannel } from "./append/channel.ts";
import type { ChannelChanges } from "./append/channel_changes.ts";
import { ReaderNotes } from "./append/reader_notes.ts";
import type { Channel } from "./channel.ts";
import { LatestChannel } from "./latest/channel.ts";
import { QueueChannel } from "./queue/channel.ts";

/** Makes the channels of a start or a reload, and holds the notes that they share. */
export class ChannelFactory {
  readonly #notes = new Map<Provider, ReaderNotes>();

  constructor(
    private readonly context: Context,
    private readonly providers: ReadonlyMap<string, Provider>,
    private readonly broadcast: Broadcast,
    private readonly changes: ChannelChanges,
  ) {
    for (const each of providers.values()) {
      this.#notes.set(each, new ReaderNotes(each, context.drain));
    }
  }

  /** @throws StorageFailure */
  async loadNotes(storage: StorageConfiguration): Promise<void> {
    for (const notes of [...this.#notes.values(), this.changes]) await notes.load(storage);
  }

  place(channels: readonly ChannelConfiguration[]): Placement<Channel>[] {
    const { context, providers, broadcast } = this;
    const subscribers = (topic: string) => broadcast.subscribers(topic);
    const appends = new Map<string, AppendChannel>();
    const placements: Placement<Channel>[] = [];
    for (const channel of channels) {
      if (channel.type !== "append") continue;
      const home = providers.get(channel.storage)!;
      const store = home.append(channel.name);
      store.setMaxBytes(channel.maxBytes);
      const notes = this.#notes.get(home)!;
      const made = new AppendChannel(
        channel.name,
        store,
        home,
        channel,
        context,
        subscribers,
        notes,
        this.changes,
      );
      appends.set(channel.name, made);
      placements.push({
        channel: made,
        filters: channel.filters,
        deadLetter: channel.deadLetterOf !== undefined,
      });
    }
    for (const channel of channels) {
      const home = providers.get(channel.storage)!;
      if (channel.type === "latest") {
        const made = new LatestChannel(
          channel.name,
          home.latest(channel.name),
          home,
          channel,
          context,
          (topic) => channel.filters.some((filter) => matches(filter, topic)),
        );
        placements.push({ channel: made, filters: channel.filters, deadLetter: false });
      } else if (channel.type === "queue") {
        const store = home.queue(channel.name);
        store.setMaxBytes(channel.maxBytes);
        const unresolved = appends.get(channel.deadLetter)!;
        const [filter] = channel.filters;
        const made = new QueueChannel(
          channel.name,
          store,
          home,
          channel,
          filter,
          unresolved,
          context,
        );
        placements.push({ channel: made, filters: channel.filters, deadLetter: false });
      }
    }
    return placements;
  }
}
