import type { PublisherPace } from "../broker/publishing/direct/pace.ts";
import type { Patience } from "../broker/publishing/patience.ts";
import type { PublishCallback } from "../broker/publishing/publish.ts";
import type { UnansweredPublishes } from "../broker/publishing/unanswered.ts";
import type { FailedWrite, Refusal } from "../broker/refusals/reason.ts";
import type { PublishPacket } from "./packet.ts";
import { isSameMessage } from "./repeats.ts";

export type AnswerKind = 0 | 1 | 2;

const PENDING: unique symbol = Symbol("pending");

const NO_KINDS = new Uint8Array(0);
const NO_IDS = new Uint16Array(0);
const NO_SIZES = new Float64Array(0);
const NO_OBJECTS: never[] = [];

/** The ring buffer doubles when it is full. Backpressure on the connection limits that growth. */
const FIRST_SLOTS = 8;

/** These bound the answered publishes that are kept for comparing with a repeat. */
const MOST_KEPT = 256;
const MOST_KEPT_BYTES = 256 * 1024;

/** This bounds the work for a client that gives all its publishes the same packet identifier. */
const MOST_COMPARISONS = 16;

/**
 * Tracks the unacknowledged publishes of one connection in a ring buffer. Replies are sent in order
 * of arrival, even if storage finishes the publishes in another order (MQTT-4.6.0-2).
 *
 * Some clients, such as ESP-IDF, repeat an unanswered publish by a timer. Such a repeat takes a slot
 * and gets the result of its original. It may be read only after the original has been answered, so
 * answered publishes stay in the ring until the input has caught up with the client.
 */
export class OrderedAnswers implements PublishCallback {
  // The arrays are allocated at the first publish, because most connections are idle subscribers.
  #kinds = NO_KINDS;
  #packetIds = NO_IDS;
  #sizes = NO_SIZES;
  #outcomes: (Refusal | undefined | typeof PENDING)[] = NO_OBJECTS;
  /** The publishes whose repeats are recognised. */
  #originals: (PublishPacket | undefined)[] = NO_OBJECTS;
  /**
   * Publishes are numbered in order of arrival. `#kept` is the number of the oldest publish in the
   * ring, `#head` that of the oldest unacknowledged one, and `#next` that of the next one.
   */
  #kept = 0;
  #head = 0;
  #next = 0;
  #bytes = 0;
  #keptBytes = 0;
  #originalCount = 0;
  #keepsAnswered = false;
  /** The numbers of the repeats that wait for a result, by the number of their original. */
  #repeats: Map<number, number[]> | undefined;
  user = "";
  address = "";
  pace: PublisherPace | undefined;
  patience: Patience | undefined;
  withheld: UnansweredPublishes | undefined;
  /** Set if a publish that finds storage unavailable gets no answer. It hears of that at once. */
  withholder:
    | { withhold(write: FailedWrite, packetId: number, bytes: number): boolean }
    | undefined;

  /**
   * @param write encodes the reply to one publish. It is called synchronously, as soon as that
   *   publish and all earlier ones have a result from storage
   */
  constructor(
    private readonly write: (
      kind: AnswerKind,
      packetId: number,
      refusal: Refusal | undefined,
    ) => void,
  ) {}

  get silentAtQos0(): boolean {
    return true;
  }

  get outstanding(): number {
    return this.#next - this.#head;
  }

  get outstandingBytes(): number {
    return this.#bytes;
  }

  /** True if a payload is needed for comparing it with a repeat. */
  get hasOriginals(): boolean {
    return this.#originalCount > 0;
  }

  /**
   * Returns a sequence number, which the caller later passes to `answered` with the result of the
   * publish.
   * @param original the publish, if its repeats are to be recognised. Its payload must not change
   *   while it is in the ring
   */
  push(kind: AnswerKind, packetId: number, bytes: number, original?: PublishPacket): number {
    if (this.#next - this.#kept === this.#kinds.length) this.#grow();
    const token = this.#next++;
    const slot = token & (this.#kinds.length - 1);
    this.#kinds[slot] = kind;
    this.#packetIds[slot] = packetId;
    this.#sizes[slot] = bytes;
    this.#outcomes[slot] = PENDING;
    this.#bytes += bytes;
    if (kind === 0) this.patience?.sentUnanswered();
    else this.patience?.sent();
    if (original !== undefined) {
      this.#originals[slot] = original;
      this.#originalCount++;
    }
    return token;
  }

  /** If a QoS 1 publish with DUP repeats one in the ring, gives it that one's answer and returns true. */
  takeRepeat(publish: PublishPacket): boolean {
    const original = this.#originalOf(publish);
    if (original === undefined) return false;
    const outcome = this.#outcomes[original & (this.#kinds.length - 1)];
    const token = this.push(1, publish.packetId, 0);
    if (outcome === PENDING) (this.#repeats ??= new Map()).getOrInsert(original, []).push(token);
    else {
      this.#outcomes[token & (this.#kinds.length - 1)] = outcome;
      this.#writeReady();
    }
    return true;
  }

  /**
   * After its answer, an identifier may stand for a new message even with DUP (MQTT-4.3.2-5). So an
   * answered publish counts only if it is the last with that identifier, and came without DUP. Its
   * client would have sent a new message without DUP too.
   */
  #originalOf(publish: PublishPacket): number | undefined {
    const mask = this.#kinds.length - 1;
    let compared = 0;
    for (let token = this.#next - 1; token >= this.#kept && compared < MOST_COMPARISONS; token--) {
      if (this.#packetIds[token & mask] !== publish.packetId) continue;
      const original = this.#originals[token & mask];
      if (original === undefined) continue;
      if (token < this.#head && (compared > 0 || original.dup)) return undefined;
      if (isSameMessage(original, publish)) return token;
      compared++;
    }
  }

  isAnswered(token: number): boolean {
    return token < this.#head;
  }

  /** Returns true if the repeats of a publish are compared with these very bytes. */
  refersTo(token: number, payload: Uint8Array): boolean {
    return this.#originals[token & (this.#kinds.length - 1)]?.payload === payload;
  }

  payloadCopied(token: number, copy: Uint8Array): void {
    const slot = token & (this.#kinds.length - 1);
    const original = this.#originals[slot];
    if (original === undefined) return;
    // A spread makes each publish measurably slower.
    const { type, dup, qos, retain, topic, packetId, properties } = original;
    this.#originals[slot] = { type, dup, qos, retain, topic, packetId, payload: copy, properties };
  }

  /** The repeats of this publish are no longer recognised. It must still be in the ring. */
  forget(token: number): void {
    const slot = token & (this.#kinds.length - 1);
    if (this.#originals[slot] === undefined) return;
    this.#originals[slot] = undefined;
    this.#originalCount--;
  }

  /** Says that packets have arrived which the client may have sent before it had the next answers. */
  inputArrived(): void {
    this.#keepsAnswered = true;
  }

  /** Says that everything that the client has sent was read. */
  inputCaughtUp(): void {
    this.#keepsAnswered = false;
    this.#dropAnswered();
  }

  answered(token: number, refusal: Refusal | undefined): void {
    const mask = this.#kinds.length - 1;
    const own = token & mask;
    this.#outcomes[own] = refusal;
    if (refusal?.unavailable !== undefined && this.#kinds[own] > 0 && this.withholder) {
      const { unavailable, ...withCode } = refusal;
      if (!this.withholder.withhold(unavailable, this.#packetIds[own], this.#sizes[own])) {
        this.#outcomes[own] = withCode;
      }
    }
    if (this.#repeats !== undefined) this.#settleRepeats(this.#repeats, token);
    if (token === this.#head) this.#writeReady();
  }

  #settleRepeats(repeats: Map<number, number[]>, original: number): void {
    const mask = this.#kinds.length - 1;
    for (const token of repeats.get(original) ?? []) {
      this.#outcomes[token & mask] = this.#outcomes[original & mask];
    }
    repeats.delete(original);
    if (repeats.size === 0) this.#repeats = undefined;
  }

  #writeReady(): void {
    const mask = this.#kinds.length - 1;
    while (this.#head < this.#next) {
      const slot = this.#head & mask;
      const outcome = this.#outcomes[slot];
      if (outcome === PENDING) break;
      this.#bytes -= this.#sizes[slot];
      this.#keptBytes += this.#sizes[slot];
      this.#head++;
      if (this.#kinds[slot] > 0) this.patience?.answered();
      this.write(this.#kinds[slot] as AnswerKind, this.#packetIds[slot], outcome);
    }
    this.#dropAnswered();
  }

  #dropAnswered(): void {
    const mask = this.#kinds.length - 1;
    while (this.#kept < this.#head) {
      const slot = this.#kept & mask;
      const stays = this.#keepsAnswered && this.#originals[slot] !== undefined &&
        this.#head - this.#kept <= MOST_KEPT && this.#keptBytes <= MOST_KEPT_BYTES;
      if (stays) return;
      this.forget(this.#kept);
      this.#outcomes[slot] = undefined;
      this.#keptBytes -= this.#sizes[slot];
      this.#kept++;
    }
  }

  #grow(): void {
    const size = this.#kinds.length;
    const grown = size === 0 ? FIRST_SLOTS : size * 2;
    const kinds = new Uint8Array(grown);
    const packetIds = new Uint16Array(grown);
    const sizes = new Float64Array(grown);
    const outcomes = new Array(grown).fill(undefined);
    const originals = new Array(grown).fill(undefined);
    for (let token = this.#kept; token < this.#next; token++) {
      const from = token & (size - 1);
      const to = token & (grown - 1);
      kinds[to] = this.#kinds[from];
      packetIds[to] = this.#packetIds[from];
      sizes[to] = this.#sizes[from];
      outcomes[to] = this.#outcomes[from];
      originals[to] = this.#originals[from];
    }
    this.#kinds = kinds;
    this.#packetIds = packetIds;
    this.#sizes = sizes;
    this.#outcomes = outcomes;
    this.#originals = originals;
  }
}
