/** Samples the messages of the topic that an operator is viewing, for its fields and its table. */

/** So many of the newest messages are kept. Copying no more in a second keeps publishes cheap. */
const MOST_RECENT = 20;

/** So many further messages are kept because each was the first with some key. */
const MOST_KINDS = 64;

/** A device that puts ids into its keys would otherwise fill the set without end. */
const MOST_KEYS = 4_096;

const [QUOTE, BACKSLASH, COLON, EQUALS, COMMA, SPACE, OPEN, CLOSE, NINE] = new TextEncoder()
  .encode('"\\:=, {}9');

export interface EarlierMessage {
  readonly topic: string;
  readonly payload: Uint8Array;
  /** The monotonic time in seconds. */
  readonly at: number;
  /** The count of the topic's messages up to this one. */
  readonly messages: number;
}

/** The result is small enough to be stored without an allocation. */
const hashed = (hash: number, byte: number) => Math.imul(hash ^ byte, 16_777_619) & 0x3fff_ffff;

export class EarlierMessages {
  /** Newest first. */
  messages: (EarlierMessage & { readonly isNewKind: boolean })[] = [];
  readonly #keys = new Set<number>();
  #kinds = 0;
  #second = -Infinity;
  #inSecond = 0;

  add({ topic, payload, at, messages }: EarlierMessage): void {
    if (at !== this.#second) this.#inSecond = 0;
    this.#second = at;
    const isNewKind = this.#kinds < MOST_KINDS && this.#hasNewKey(payload);
    if (isNewKind) this.#kinds++;
    else if (++this.#inSecond > MOST_RECENT) return;
    this.messages = [{ topic, payload: payload.slice(), at, messages, isNewKind }, ...this.messages]
      .filter((each, i) => i < MOST_RECENT || each.isNewKind);
  }

  /** Counts the messages that were the first with some key, as if `last` had been added. */
  kindsWith(last: Uint8Array): number {
    return Math.min(MOST_KINDS, this.#kinds + Number(this.#hasNewKey(last, new Set(this.#keys))));
  }

  /**
   * Notes each key of JSON or line protocol, with its parent and the type of its value. This runs
   * for every publish on the topic, so it reads the bytes once and parses nothing.
   */
  #hasNewKey(payload: Uint8Array, keys = this.#keys): boolean {
    const before = keys.size;
    const parents: number[] = [];
    let [parent, key, word] = [1, 1, 1];
    for (let i = 0; i < payload.length && keys.size < MOST_KEYS; i++) {
      const byte = payload[i];
      if (byte === QUOTE) {
        while (++i < payload.length && payload[i] !== QUOTE) {
          word = hashed(word, payload[i] === BACKSLASH ? payload[++i] : payload[i]);
        }
      } else if (byte === (parents.length > 0 ? COLON : EQUALS)) {
        while (payload[i + 1] <= SPACE) i++;
        const next = payload[i + 1];
        const isNumber = next > QUOTE && next <= NINE;
        key = word;
        keys.add(hashed(key, isNumber ? NINE : next));
      } else if (byte === OPEN) {
        parents.push(parent);
        word = parent = key;
      } else if (byte === CLOSE) {
        // The next object of an array belongs to the same key.
        key = parent;
        parent = parents.pop() ?? 1;
      } else if (byte === COMMA || byte <= SPACE && parents.length === 0) word = parent;
      else if (byte > SPACE) word = hashed(word, byte);
    }
    return keys.size > before;
  }
}
