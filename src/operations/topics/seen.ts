import type { Clock } from "../../platform/clock.ts";
import type { Timers } from "../../platform/timers.ts";
import { visitAll } from "../lists/listing.ts";
import { PREVIEW_BYTES } from "../lists/payload.ts";

/** Clients choose how many topics there are. This holds about 150,000 with short values. */
const MOST_BYTES = 64 * 1024 * 1024;
/** What the objects of one topic take, about. */
const TOPIC_BYTES = 320;

/** When there is no room, topics that were silent for so many seconds make some. */
const SILENT_SECONDS = 600;

const NO_BYTES = new Uint8Array(0);

export class SeenTopic {
  /** Monotonic seconds of its last message; one of an earlier run lies before the start. */
  at = -(2 ** 30);
  /** Of the last payload, which `buffer` begins with as far as it has room. */
  bytes = 0;
  buffer = NO_BYTES;
  /** Messages since the start, in the minute of `at`, and in the minute before. */
  messages = 0;
  inMinute = 0;
  inMinuteBefore = 0;

  constructor(readonly topic: string) {}

  /** Messages of the last 60 seconds, taking those of a minute that is partly over as evenly spread. */
  perMinute(now: number): number {
    const passed = Math.floor(now / 60) - Math.floor(this.at / 60);
    const share = 1 - now % 60 / 60;
    if (passed === 0) return this.inMinute + this.inMinuteBefore * share;
    return passed === 1 ? this.inMinute * share : 0;
  }
}

/** The last message of each topic. A publish to a known topic allocates nothing and reads no clock. */
export class SeenTopics {
  readonly topics = new Map<string, SeenTopic>();
  /** Some topic found no room. */
  overflowed = false;
  #charged = 0;
  #now = -1;
  #sweptAt = -Infinity;

  constructor(
    private readonly on: { readonly clock: Clock; readonly timers: Timers },
    private readonly mostBytes = MOST_BYTES,
  ) {}

  /** Monotonic seconds. The timer runs only while somebody asks. */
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

  /** A message that a store has. It never replaces one of this run. False: there is no room. */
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
