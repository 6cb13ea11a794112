import type { AcceptedMessage } from "../../broker/publishing/pipeline.ts";
import { memory } from "../../platform/memory/account.ts";
import type { Clock, Nanoseconds } from "../../platform/time/clock.ts";
import { isSystem } from "../../topics/filter.ts";
import { visitAll } from "../v1/listing.ts";
import { PREVIEW_BYTES } from "../v1/payload.ts";
import { EarlierMessages } from "./earlier_messages.ts";

/**
 * A limit is needed because clients can create any number of topics. About 150,000 topics with
 * short payloads fit.
 */
const MOST_BYTES = 64 * 1024 * 1024;
/** The limit while `broker.operations.actions` is off. */
export const MOST_BYTES_WITHOUT_ACTIONS = 16 * 1024 * 1024;
/** The estimated memory overhead of one topic. */
const TOPIC_BYTES = 352;

/** At the memory limit, topics without a message for this long are evicted. */
const SILENT_SECONDS = 600;

/**
 * A payload is kept whole if it fits `WHOLE_BYTES`, and if the kept payloads longer than
 * `PREVIEW_BYTES` fit `LONG_PAYLOADS_BYTES` together. Otherwise only its first `PREVIEW_BYTES` are
 * kept. Neither limit applies to the topic that an operator opened most recently.
 */
const WHOLE_BYTES = 16 * 1024;
const LONG_PAYLOADS_BYTES = 4 * 1024 * 1024;

/** An open page asks for its topic far more often. After this time, publishes are not sampled. */
const VIEWED_SECONDS = 600;

const NO_BYTES = new Uint8Array(0);

export class SeenTopic {
  /**
   * The monotonic time of the last message, in seconds. The time can be negative for a message that
   * was stored before the broker started.
   */
  at = -(2 ** 30);
  /**
   * The full length of the last payload. If it does not fit `buffer`, only its beginning is kept.
   */
  bytes = 0;
  buffer = NO_BYTES;
  qos = 0;
  retain = false;
  /** The client id of the last publisher. Empty if that was not an MQTT client. */
  publisher = "";
  /** True once an AMQP client has published on the topic. */
  hasAmqpSender = false;
  /** Counts since the start, in the minute of the last message, and in the minute before that. */
  messages = 0;
  inMinute = 0;
  inMinuteBefore = 0;

  /** @param since the monotonic time at which the topic was added, in seconds */
  constructor(readonly topic: string, readonly since: number) {}

  /**
   * The topic's last payload, or only its start if it was too large to keep. The next publish on
   * the topic overwrites these bytes.
   */
  get payload(): Uint8Array {
    return this.buffer.subarray(0, this.bytes <= this.buffer.length ? this.bytes : PREVIEW_BYTES);
  }

  /** Estimates the number of messages on this topic in the last 60 seconds. */
  perMinute(now: number): number {
    const passed = Math.floor(now / 60) - Math.floor(this.at / 60);
    const share = 1 - now % 60 / 60;
    if (passed === 0) return this.inMinute + this.inMinuteBefore * share;
    return passed === 1 ? this.inMinute * share : 0;
  }

  /** Estimates the lasting rate. A few messages in a new topic are not taken for a stream. */
  perSecond(now: number): number {
    const messages = Math.max(1, this.messages);
    return messages / Math.max(now - this.since, 60 / messages, 1);
  }
}

/**
 * Keeps the last message of each topic in memory, for the web page's topic tree. It is updated on
 * every publish, so updating a known topic normally allocates nothing.
 */
export class SeenTopics {
  readonly topics = new Map<string, SeenTopic>();
  /** True once a topic could not be recorded for lack of memory. */
  overflowed = false;
  #charged = 0;
  /** The total bytes of the buffers that are larger than `PREVIEW_BYTES`. */
  #long = 0;
  #watched: SeenTopic | undefined;
  #watchedAt = 0;
  #earlier = new EarlierMessages();
  #sweptAt = -Infinity;
  /** Messages that arrived in the same millisecond share a timestamp and one reading of the clock. */
  #stamp: Nanoseconds | undefined;
  #stampSeenAt = 0;

  constructor(
    private readonly on: { readonly clock: Clock },
    private readonly mostBytes = MOST_BYTES,
  ) {}

  /** The monotonic time in whole seconds. */
  get now(): number {
    return this.on.clock.monotonic() / 1_000 | 0;
  }

  get bytes(): number {
    return this.#charged;
  }

  /**
   * Marks the one topic that an operator is viewing. Its new payloads are kept in full, if there is
   * memory for them.
   */
  watch(topic: string): SeenTopic | undefined {
    const before = this.#watched;
    const seen = this.topics.get(topic);
    const isListed = before !== undefined && this.topics.get(before.topic) === before;
    if (isListed && before !== seen && this.#long > LONG_PAYLOADS_BYTES) {
      this.#setBuffer(before, before.buffer.slice(0, PREVIEW_BYTES));
    }
    if (before !== seen) this.#earlier = new EarlierMessages();
    this.#watchedAt = this.now;
    return this.#watched = seen;
  }

  /** Returns some messages before a topic's last since it has been viewed, newest first. */
  earlier(topic: string) {
    return this.topics.get(topic) === this.#watched ? this.#earlier.messages : [];
  }

  /** Counts the messages that have brought a new key since a topic has been viewed. */
  kinds(topic: string): number {
    const seen = this.#watched;
    return seen?.topic === topic
      ? this.#earlier.kindsWith(seen.payload.subarray(0, WHOLE_BYTES))
      : 0;
  }

  #keepEarlier(seen: SeenTopic): void {
    const { bytes, buffer, at } = seen;
    const isWhole = bytes > 0 && bytes <= Math.min(buffer.length, WHOLE_BYTES);
    if (isWhole && at - this.#watchedAt < VIEWED_SECONDS) this.#earlier.add(seen);
  }

  published(
    message: AcceptedMessage & { timestamp?: Nanoseconds },
    clientId: string,
    isAmqp = false,
  ): void {
    const { topic, payload, qos, retain, timestamp } = message;
    const known = this.topics.get(topic);
    // Presence has three topics for each client, which would leave no room for those of users.
    if (known === undefined && isSystem(topic)) return;
    const seen = known ?? this.#admit(topic);
    if (seen === undefined) return this.#makeRoom();
    if (seen === this.#watched) this.#keepEarlier(seen);
    if (timestamp === undefined || timestamp !== this.#stamp) this.#stampSeenAt = this.now;
    this.#stamp = timestamp;
    const now = this.#stampSeenAt;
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
    seen.qos = qos;
    seen.retain = retain;
    seen.publisher = clientId;
    seen.hasAmqpSender ||= isAmqp;
    this.#copy(seen, payload);
  }

  isOutdated({ topic, payload }: Pick<AcceptedMessage, "topic" | "payload">): boolean {
    const seen = this.topics.get(topic);
    if (seen === undefined || seen.messages === 0 || seen.retain) return false;
    return seen.bytes !== payload.length || seen.payload.some((byte, i) => byte !== payload[i]);
  }

  /**
   * Adds a message from storage, unless the topic has had a publish since startup. Returns false if
   * the topic is new and there is no memory for it.
   */
  stored(topic: string, payload: Uint8Array, ageSeconds: number): boolean {
    if (isSystem(topic)) return true;
    const seen = this.topics.get(topic) ?? this.#admit(topic);
    if (seen?.messages === 0) {
      seen.at = this.now - Math.round(ageSeconds);
      this.#copy(seen, payload);
    }
    return seen !== undefined;
  }

  #admit(topic: string): SeenTopic | undefined {
    if (this.#charged >= this.mostBytes || memory.short) {
      this.overflowed = true;
      return undefined;
    }
    const seen = new SeenTopic(topic, this.now);
    this.topics.set(topic, seen);
    this.#charged += TOPIC_BYTES + topic.length;
    return seen;
  }

  #copy(seen: SeenTopic, payload: Uint8Array): void {
    if (payload.length > seen.buffer.length) this.#grow(seen, payload.length);
    const { buffer } = seen;
    seen.bytes = payload.length;
    const fits = payload.length <= buffer.length;
    buffer.set(fits ? payload : payload.subarray(0, Math.min(buffer.length, PREVIEW_BYTES)));
  }

  #grow(seen: SeenTopic, length: number): void {
    const whole = !memory.short &&
      (seen === this.#watched || length <= WHOLE_BYTES && this.#long < LONG_PAYLOADS_BYTES);
    const wanted = whole ? length : Math.min(length, PREVIEW_BYTES);
    if (wanted > seen.buffer.length && (this.#charged < this.mostBytes || seen.messages <= 1)) {
      this.#setBuffer(seen, new Uint8Array(wanted + 15 & ~15));
    }
  }

  #setBuffer(seen: SeenTopic, buffer: Uint8Array<ArrayBuffer>): void {
    const long = ({ length }: Uint8Array) => length > PREVIEW_BYTES ? length : 0;
    this.#long += long(buffer) - long(seen.buffer);
    this.#charged += buffer.length - seen.buffer.length;
    seen.buffer = buffer;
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
      this.#setBuffer(seen, NO_BYTES);
      this.topics.delete(seen.topic);
      this.#charged -= TOPIC_BYTES + seen.topic.length;
    });
  }
}
