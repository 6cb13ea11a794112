import type { Erasures } from "../../broker/erasures.ts";
import type { Nanoseconds } from "../../platform/time/clock.ts";
import {
  type BorrowedMessage,
  type Message,
  type Offset,
  ownedMessage,
  recordSize,
} from "../../storage/record.ts";
import { BYTES_IN_HAND } from "./rule.ts";

export interface ValueChange {
  readonly offset: Offset;
  readonly timestamp: Nanoseconds;
  /** Undefined if the value is read from storage just before it is sent. */
  readonly message: Message | undefined;
  readonly erasures: Erasures;
}

interface UnflushedChange {
  readonly topic: string;
  readonly change: ValueChange;
  /** The change is on the disk once the flushed end of the channel has reached this offset. */
  readonly end: Offset;
  /** It is kept even if `change` has none, because storage may have a newer value by the flush. */
  readonly message: Message | undefined;
}

/**
 * Holds the changes of a `latest` channel until their flush. Of each topic it keeps the oldest as well
 * as the newest, or a topic that changes during every flush would never be sent.
 */
export class UnflushedChanges {
  /** Oldest first. */
  readonly #all = new Set<UnflushedChange>();
  readonly #byTopic = new Map<string, UnflushedChange[]>();
  #bytes = 0;

  get size(): number {
    return this.#all.size;
  }

  get oldest(): ValueChange | undefined {
    return this.#all.values().next().value?.change;
  }

  has(topic: string): boolean {
    return this.#byTopic.has(topic);
  }

  topics(): Iterable<string> {
    return this.#byTopic.keys();
  }

  /** Returns true if the change has taken the place of another. */
  add(topic: string, change: ValueChange, end: Offset, value?: BorrowedMessage): boolean {
    const ofTopic = this.#byTopic.getOrInsert(topic, []);
    const replaces = ofTopic.length === 2;
    if (replaces) this.#remove(ofTopic.pop()!);
    const fits = value !== undefined && this.#bytes < BYTES_IN_HAND;
    const message = change.message ?? (fits ? ownedMessage(value) : undefined);
    const added = { topic, change, end, message };
    ofTopic.push(added);
    this.#all.add(added);
    if (message !== undefined) this.#bytes += recordSize(message);
    return replaces;
  }

  /** Returns the number of changes that the topic had. */
  delete(topic: string): number {
    const ofTopic = this.#byTopic.get(topic) ?? [];
    this.#byTopic.delete(topic);
    for (const each of ofTopic) this.#remove(each);
    return ofTopic.length;
  }

  /** Removes and yields the changes that are on the disk, oldest first. */
  *take(flushedEnd: Offset): Generator<UnflushedChange> {
    for (const each of this.#all) {
      if (each.end > flushedEnd) return;
      const ofTopic = this.#byTopic.get(each.topic)!;
      this.#remove(ofTopic.shift()!);
      if (ofTopic.length === 0) this.#byTopic.delete(each.topic);
      yield each;
    }
  }

  #remove(each: UnflushedChange): void {
    this.#all.delete(each);
    if (each.message !== undefined) this.#bytes -= recordSize(each.message);
  }
}
