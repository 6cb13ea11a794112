import { toMilliseconds } from "../../platform/time/clock.ts";
import type { Message } from "../../storage/record.ts";
import type { LatestStore } from "../../storage/contract.ts";
import type { Channel } from "../channels/channel.ts";
import { isAlert, isPresence } from "../../topics/filter.ts";
import type { Context } from "../context.ts";
import type { Routes } from "../routes.ts";
import { isExpired } from "../session/delivery.ts";
import type { RecordedDeletions } from "./deletions.ts";
import { messagesOf, PAGE_BYTES } from "../../storage/paging/value_pages.ts";

const NEWEST_VALUES = 16;
const EMPTY = new Uint8Array();

/**
 * Says when a publish is stored as its topic's current value:
 * - `latest`: always. The topic is in a `latest` channel.
 * - `retained`: only if RETAIN is set. The topic is an ordinary one.
 * - `none`: never. The topic is in an `append` channel or a queue.
 */
export type ValueKind = "latest" | "retained" | "none";

export function leavesValue(kind: ValueKind, { retain }: { readonly retain: boolean }): boolean {
  return kind === "latest" || (kind === "retained" && retain);
}

/**
 * Reads the current values of topics, whether they are retained messages or belong to a `latest`
 * channel. A recorded deletion is returned as a message with an empty payload.
 */
export class TopicValues {
  constructor(
    private readonly routes: Routes<Channel>,
    private readonly retained: LatestStore,
    readonly deletions: RecordedDeletions,
    private readonly context: Context,
  ) {}

  kindOf(topic: string): ValueKind {
    if (isPresence(topic) || isAlert(topic) || this.routes.isCertificate(topic)) {
      const kind = this.routes.holder(topic)?.kind;
      return kind === undefined ? "retained" : kind === "latest" ? kind : "none";
    }
    const route = this.routes.route(topic);
    if (route.kind === "broadcast") return "retained";
    return route.kind === "channel" && route.channel.kind === "latest" ? "latest" : "none";
  }

  /**
   * Returns the value of a topic or its recorded deletion, or undefined if there is neither.
   * @throws StorageFailure
   */
  async get(topic: string): Promise<Message | undefined> {
    if (this.kindOf(topic) === "none") return undefined;
    const stored = (await this.#storeOf(topic).get(topic))?.message;
    if (stored !== undefined) {
      return stored.payload.length === 0 || this.#isCurrent(stored) ? stored : undefined;
    }
    const deleted = (await this.deletions.store?.get(topic))?.message;
    return deleted && { ...deleted, payload: EMPTY };
  }

  /**
   * Yields the current value of each topic that matches `filter`, in no particular order. A value
   * is a retained message or an entry of a `latest` channel.
   * @param deletions true to yield the recorded deletions too
   * @throws StorageFailure
   */
  async *scan(filter: string, deletions: boolean): AsyncGenerator<Message> {
    const channels = this.routes.touched(filter).filter((each) => each.kind === "latest");
    for (const store of [this.retained, ...channels.map((each) => each.store)]) {
      if (store.mayMatch?.(filter) === false) continue;
      for await (const message of messagesOf(store, filter, deletions)) {
        if (this.kindOf(message.topic) === "none" || this.#storeOf(message.topic) !== store) {
          continue;
        }
        if (message.payload.length === 0 || this.#isCurrent(message)) yield message;
      }
    }
    if (!deletions || this.deletions.store === undefined) return;
    for await (const message of messagesOf(this.deletions.store, filter, false)) {
      const { topic } = message;
      if (this.kindOf(topic) === "none" || await this.#storeOf(topic).get(topic)) continue;
      yield { ...message, payload: EMPTY };
    }
  }

  /**
   * Returns the Unix time in ms at which the last value or deletion was stored, or 0.
   * @throws StorageFailure
   */
  async newestMs(): Promise<number> {
    const channels = this.routes.touched("#").filter((each) => each.kind === "latest");
    let newest = 0n;
    for (const store of [this.retained, this.deletions.store, ...channels.map((c) => c.store)]) {
      if (store === undefined || store.size() === 0) continue;
      const scan = store.scan("#", Math.max(0, store.next() - NEWEST_VALUES), true);
      for (let page; (page = await scan.next(NEWEST_VALUES, PAGE_BYTES)).length > 0;) {
        for (const { message: { timestamp } } of page) if (timestamp > newest) newest = timestamp;
      }
    }
    return toMilliseconds(newest);
  }

  #storeOf(topic: string): LatestStore {
    const channel = this.routes.holder(topic);
    return channel?.kind === "latest" ? channel.store : this.retained;
  }

  #isCurrent(message: Message): boolean {
    const channel = this.routes.holder(message.topic);
    if (channel?.kind === "latest" && channel.isPast(message)) return false;
    return !isExpired(message, this.context.clock.wall());
  }
}
