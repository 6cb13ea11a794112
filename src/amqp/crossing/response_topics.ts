import { keyOf } from "./names.ts";

/** Response Topics that are remembered at least; twice as many at most. */
const REMEMBERED = 16_384;

/**
 * The Response Topics of requests that crossed lately. A server written for RabbitMQ answers through the
 * default exchange with `reply_to` as the key, and this is how such a key is known to mean a topic.
 */
export class ResponseTopics {
  #newer = new Map<string, string>();
  #older = new Map<string, string>();

  remember(topic: string): void {
    if (this.#newer.size >= REMEMBERED) [this.#older, this.#newer] = [this.#newer, new Map()];
    this.#newer.set(keyOf(topic), topic);
  }

  topicOf(key: string): string | undefined {
    return this.#newer.size === 0 ? undefined : this.#newer.get(key) ?? this.#older.get(key);
  }
}
