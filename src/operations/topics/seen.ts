import type { Clock } from "../../platform/clock.ts";
import type { Timers } from "../../platform/timers.ts";
import { visitAll } from "../lists/listing.ts";
import { PREVIEW_BYTES } from "../lists/payload.ts";

/**
 * The memory limit for the list of topics that the web page shows. A limit is needed because
 * clients can create any number of topics. About 150,000 topics with short payloads fit.
 */
const MOST_BYTES = 64 * 1024 * 1024;
/** The estimated memory overhead of one topic, in bytes. */
const TOPIC_BYTES = 320;

/**
 * When the list of topics reaches its memory limit, topics without a message for this many seconds
 * are evicted.
 */
const SILENT_SECONDS = 600;

const NO_BYTES = new Uint8Array(0);

export class SeenTopic {
  /**
   * The monotonic time of the topic's last message, in seconds. The time can be negative for a
   * message that was stored before the broker started.
   */
  at = -(2 ** 30);
  /**
   * The full length in bytes of the topic's last payload. Only the beginning of a long payload is
   * kept in memory.
   */
  bytes = 0;
  buffer = NO_BYTES;
  /**
   * The number of messages on this topic since the broker started. `inMinute` counts only those in
   * the minute of the topic's last message, and `inMinuteBefore` those in the minute before that.
   */
  messages = 0;
  inMinute = 0;
  inMinuteBefore = 0;

  constructor(readonly topic: string) {}

  /**
   * Estimates the number of messages on this topic in the last 60 seconds. Messages are counted per
   * whole minute, so the estimate adds a proportional share of the previous minute's count to the
   * current minute's count.
   */
  perMinute(now: number): number {
    const passed = Math.floor(now / 60) - Math.floor(this.at / 60);
    const share = 1 - now % 60 / 60;
    if (passed === 0) return this.inMinute + this.inMinuteBefore * share;
    return passed === 1 ? this.inMinute * share : 0;
  }
}

/**
 * Keeps the last message of each topic in memory, for the web page's topic tree. It is updated on
 * every publish, so updating a known topic normally allocates nothing and does not read the clock.
 */
export class SeenTopics {
  readonly topics = new Map<string, SeenTopic>();
  /**
   * True once a topic could not be recorded because the list of topics had reached its memory
   * limit.
   */
  overflowed = false;
  #charged = 0;
  #now = -1;
  #sweptAt = -Infinity;

  constructor(
    private readonly on: { readonly clock: Clock; readonly timers: Timers },
    private readonly mostBytes = MOST_BYTES,
  ) {}

  /**
   * The monotonic time in seconds. The value is cached for 250 ms, so that most publishes do not
   * read the clock.
   */
  get now(): number {
    if (this.#now < 0) {
      this.#now = this.on.clock.monotonic() / 1_000 | 0;
      this.on.timers.after(250, () => this.#now = -1);
    }
    return this.#now;
  }

  published(topic: string, payload: Uint8Array): void {
    const seen = this.topics.get(topic) ?? this.#admit(topic);
    if (seen === undefined) return this.#makeRoom();
    const { now } = this;
    if (seen.at !== now) {
      const passed = Math.floor(now / 60) - Math.floor(seen.at / 60);
      if (passed !== 0) {
        seen.inMinuteBefore = passed === 1 ? seen.inMinute : 0;
        seen.inMinute = 0;
      }
      seen.at = now;
    }
    seen.messages++;
    seen.inMinute++;
    this.#copy(seen, payload);
  }

  /**
   * Records a message loaded from storage as the last message of its topic, unless the topic has
   * had a publish since startup. Returns false if the topic is new and the memory limit leaves no
   * room for it.
   */
  stored(topic: string, payload: Uint8Array, ageSeconds: number): boolean {
    const seen = this.topics.get(topic) ?? this.#admit(topic);
    if (seen?.messages === 0) {
      seen.at = this.now - Math.round(ageSeconds);
      this.#copy(seen, payload);
    }
    return seen !== undefined;
  }

  #admit(topic: string): SeenTopic | undefined {
    if (this.#charged >= this.mostBytes) {
      this.overflowed = true;
      return undefined;
    }
    const seen = new SeenTopic(topic);
    this.topics.set(topic, seen);
    this.#charged += TOPIC_BYTES + topic.length;
    return seen;
  }

  #copy(seen: SeenTopic, payload: Uint8Array): void {
    const wanted = Math.min(payload.length, PREVIEW_BYTES);
    if (wanted > seen.buffer.length && (this.#charged < this.mostBytes || seen.messages <= 1)) {
      const room = wanted + 15 & ~15;
      this.#charged += room - seen.buffer.length;
      seen.buffer = new Uint8Array(room);
    }
    const { buffer } = seen;
    seen.bytes = payload.length;
    buffer.set(payload.length <= buffer.length ? payload : payload.subarray(0, buffer.length));
  }

  #makeRoom(): void {
    const { now } = this;
    if (now - this.#sweptAt < 60) return;
    this.#sweptAt = now;
    void this.drop(({ at }) => now - at >= SILENT_SECONDS);
  }

  drop(which: (seen: SeenTopic) => boolean): Promise<void> {
    return visitAll(this.topics.values(), this.on.clock, (seen) => {
      if (!which(seen)) return;
      const { topic, buffer } = seen;
      this.topics.delete(topic);
      this.#charged -= TOPIC_BYTES + topic.length + buffer.length;
    });
  }
}
