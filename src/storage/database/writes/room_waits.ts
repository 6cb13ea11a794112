import type { PublishEntry } from "../../contract.ts";
import type { ChannelState } from "../stores/channel_state.ts";
import { boundedBytes } from "./publish_group.ts";

/**
 * Delays the publishes that would exceed the `max_bytes` of a queue from which expired jobs are being
 * moved. Other publishes go on. The delayed ones still count towards the backpressure, which limits them.
 */
export class RoomWaits {
  /** The queues in which room is being made. */
  readonly freeing = new Set<ChannelState>();
  #entries: PublishEntry[] = [];
  /** Later publishes to these queues and topics wait too, to stay in order. */
  readonly #queues = new Set<ChannelState>();
  readonly #topics = new Set<string>();

  /** Returns true if the publish has to wait, and keeps it then. */
  takes(entry: PublishEntry): boolean {
    if (this.freeing.size === 0) return false;
    const queues = [...boundedBytes(entry).keys()].filter((state) => this.freeing.has(state));
    const topics = entry.rows.flatMap((row) => "message" in row ? [row.message.topic] : []);
    const follows = queues.some((state) => this.#queues.has(state)) ||
      topics.some((topic) => this.#topics.has(topic));
    if (!follows && !this.#lacksRoom(entry)) return false;
    this.#entries.push(entry);
    for (const state of queues) this.#queues.add(state);
    for (const topic of topics) this.#topics.add(topic);
    return true;
  }

  /** True if the oldest of the publishes need wait no longer. */
  get isOver(): boolean {
    return this.#entries.length > 0 && !this.#lacksRoom(this.#entries[0]);
  }

  takeAll(): PublishEntry[] {
    this.#queues.clear();
    this.#topics.clear();
    return this.#entries.splice(0);
  }

  /** What would not fit into the empty queue is refused at once. */
  #lacksRoom(entry: PublishEntry): boolean {
    return boundedBytes(entry).entries().some(([state, bytes]) =>
      this.freeing.has(state) && !state.hasRoomFor(bytes) && bytes <= state.maxBytes!
    );
  }
}
