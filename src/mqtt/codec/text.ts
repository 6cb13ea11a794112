import { Buffer } from "node:buffer";
import { utf8Text } from "../../platform/text/decoding.ts";

/**
 * Buffer methods that Node and Deno both have but the type declarations omit. They work on any
 * Uint8Array and are six times as fast as a TextDecoder. `utf8Slice` replaces invalid UTF-8 with
 * U+FFFD.
 */
const { latin1Slice, utf8Slice } = Buffer.prototype as unknown as {
  latin1Slice(this: Uint8Array, start: number, end: number): string;
  utf8Slice(this: Uint8Array, start: number, end: number): string;
};

/** Up to this many ASCII bytes, a JavaScript loop is faster than the native decoder. */
const SHORT_TEXT_BYTES = 12;

/** Returns undefined for invalid UTF-8 and for U+0000 (section 1.5.4). */
export function decodeText(bytes: Uint8Array, start: number, end: number): string | undefined {
  for (let i = start; i < end; i++) {
    // This one comparison detects both a zero byte and a non-ASCII byte.
    if (((bytes[i] - 1) & 0xff) >= 0x7f) return decodeOtherText(bytes, start, end);
  }
  if (end - start > SHORT_TEXT_BYTES) return latin1Slice.call(bytes, start, end);
  let text = "";
  let i = start;
  for (; i + 4 <= end; i += 4) {
    text += String.fromCharCode(bytes[i], bytes[i + 1], bytes[i + 2], bytes[i + 3]);
  }
  for (; i < end; i++) text += String.fromCharCode(bytes[i]);
  return text;
}

function decodeOtherText(bytes: Uint8Array, start: number, end: number): string | undefined {
  const text = utf8Slice.call(bytes, start, end);
  if (text.includes("\0")) return undefined;
  // The client may really have sent U+FFFD. Only the strict decoder can tell.
  return text.includes("\ufffd") ? utf8Text(bytes.subarray(start, end)) : text;
}

export function hasWildcard(topic: string): boolean {
  return topic.includes("#") || topic.includes("+");
}

/** With at most 128 bytes for each topic, a connection's cache holds at most 4 KiB. */
const CACHED_TOPICS = 32;
const LONGEST_CACHED_BYTES = 128;
/**
 * After this many misses in a row, the cache is bypassed for `LOOKUPS_SKIPPED` lookups, because the
 * client does not seem to repeat its topics.
 */
const MOST_MISSES = 64;
const LOOKUPS_SKIPPED = 1024;

/**
 * Caches the recent topics of one connection, by their bytes. Most connections publish to only a
 * few topics.
 *
 * A cached topic need not be decoded again, and V8 already knows its hash. Only ASCII topics are
 * cached, because their characters can be compared directly with bytes.
 */
export class TopicCache {
  #topics: string[] | undefined = undefined;
  /** Where `keep` stores the topic that `find` last looked up, or -1 if it must not be cached. */
  #slot = -1;
  #misses = 0;
  #skip = 0;

  find(bytes: Uint8Array, start: number, end: number): string | undefined {
    const length = end - start;
    this.#slot = -1;
    if (length > LONGEST_CACHED_BYTES) return undefined;
    if (this.#skip > 0) {
      this.#skip--;
      return undefined;
    }
    let hash = length;
    for (let i = start; i < end; i++) hash = ((hash << 5) - hash + bytes[i]) | 0;
    const slot = (hash ^ (hash >>> 5) ^ (hash >>> 10)) & (CACHED_TOPICS - 2);
    const topics = this.#topics;
    this.#slot = slot;
    if (topics === undefined) return undefined;
    const topic = isText(topics[slot], bytes, start, length)
      ? topics[slot]
      : isText(topics[slot + 1], bytes, start, length)
      ? topics[slot + 1]
      : undefined;
    if (topic !== undefined) this.#misses = 0;
    return topic;
  }

  /** Call this right after `find` has returned undefined for the topic. `size` is in bytes. */
  keep(topic: string, size: number): void {
    if (this.#slot < 0 || topic.length !== size || size === 0) return;
    this.#topics ??= new Array(CACHED_TOPICS).fill("");
    this.#topics[this.#slot + 1] = this.#topics[this.#slot];
    this.#topics[this.#slot] = topic;
    if (++this.#misses > MOST_MISSES) {
      this.#misses = 0;
      this.#skip = LOOKUPS_SKIPPED;
    }
  }
}

function isText(text: string, bytes: Uint8Array, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) {
    if (text.charCodeAt(i) !== bytes[start + i]) return false;
  }
  return true;
}
