import type { PublisherPace } from "../broker/publishing/direct/pace.ts";
import type { PublishCallback } from "../broker/publishing/publish.ts";
import type { UnansweredPublishes } from "../broker/publishing/unanswered.ts";
import type { FailedWrite, Refusal } from "../broker/refusals/reason.ts";

export type AnswerKind = 0 | 1 | 2;

const PENDING: unique symbol = Symbol("pending");

const NO_KINDS = new Uint8Array(0);
const NO_IDS = new Uint16Array(0);
const NO_SIZES = new Float64Array(0);
const NO_OUTCOMES: never[] = [];

/** The ring buffer doubles when it is full. Backpressure on the connection limits that growth. */
const FIRST_SLOTS = 8;

/**
 * Tracks the unacknowledged publishes of one connection in a ring buffer. Replies are sent in order
 * of arrival, even if storage finishes the publishes in another order (MQTT-4.6.0-2).
 */
export class OrderedAnswers implements PublishCallback {
  // The arrays are allocated at the first publish, because most connections are idle subscribers.
  #kinds = NO_KINDS;
  #packetIds = NO_IDS;
  #sizes = NO_SIZES;
  #outcomes: (Refusal | undefined | typeof PENDING)[] = NO_OUTCOMES;
  /**
   * Publishes are numbered in order of arrival. `#head` is the number of the oldest unacknowledged
   * publish, and `#next` is the number for the next publish.
   */
  #head = 0;
  #next = 0;
  #bytes = 0;
  user = "";
  address = "";
  pace: PublisherPace | undefined;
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

  /**
   * Returns a sequence number, which the caller later passes to `answered` with the result of the
   * publish.
   */
  push(kind: AnswerKind, packetId: number, bytes: number): number {
    if (this.outstanding === this.#kinds.length) this.#grow();
    const token = this.#next++;
    const slot = token & (this.#kinds.length - 1);
    this.#kinds[slot] = kind;
    this.#packetIds[slot] = packetId;
    this.#sizes[slot] = bytes;
    this.#outcomes[slot] = PENDING;
    this.#bytes += bytes;
    return token;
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
    if (token !== this.#head) return;
    while (this.#head < this.#next) {
      const slot = this.#head & mask;
      const outcome = this.#outcomes[slot];
      if (outcome === PENDING) return;
      this.#outcomes[slot] = undefined;
      this.#bytes -= this.#sizes[slot];
      this.#head++;
      this.write(this.#kinds[slot] as AnswerKind, this.#packetIds[slot], outcome);
    }
  }

  #grow(): void {
    const size = this.#kinds.length;
    const grown = size === 0 ? FIRST_SLOTS : size * 2;
    const kinds = new Uint8Array(grown);
    const packetIds = new Uint16Array(grown);
    const sizes = new Float64Array(grown);
    const outcomes = new Array(grown).fill(undefined);
    for (let token = this.#head; token < this.#next; token++) {
      const from = token & (size - 1);
      const to = token & (grown - 1);
      kinds[to] = this.#kinds[from];
      packetIds[to] = this.#packetIds[from];
      sizes[to] = this.#sizes[from];
      outcomes[to] = this.#outcomes[from];
    }
    this.#kinds = kinds;
    this.#packetIds = packetIds;
    this.#sizes = sizes;
    this.#outcomes = outcomes;
  }
}
