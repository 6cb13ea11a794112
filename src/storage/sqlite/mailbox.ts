import { Buffer } from "node:buffer";
import type { PublishAnswer } from "../database/messages.ts";
import type { Pack } from "../database/packing.ts";
import { Spin } from "./spin.ts";

const STATE = 0, POSTED = 1, ROWS = 2, BUFFER_BYTES = 3, TEXT_BYTES = 4, REPLY = 5, COUNTERS = 6;
const HEAD_WORDS = 8;
const CLOSED = 0, OPEN = 1, FILLED = 2;
const NO_SIZES = -1;

/** A larger group goes as a message, whose cost it hardly feels. */
const MAILBOX_BYTES = 64 * 1024;

/** The commit of more rows outlasts a spin. */
const AWAITED_ROWS = 32;

/**
 * Shared memory through which the next publish group reaches a writer that has just answered the last, and
 * a quick answer comes back. A message, with the turn of an event loop that it takes, costs more than a
 * small commit. Each direction has one word, which its receiver opens and closes:
 *
 * ```
 * closed --> open --> filled --> closed
 *              '--- the receiver gives up, and a message follows --> closed
 * ```
 */
export class Mailbox {
  readonly #head: Int32Array;
  readonly #body: Buffer;
  /** The body as an answer: pages, frames, offsets, counters. */
  readonly #numbers: Float64Array;

  readonly #forAnswer = new Spin();
  readonly #forGroup = new Spin();

  constructor(readonly memory = new SharedArrayBuffer(MAILBOX_BYTES)) {
    this.#head = new Int32Array(memory, 0, HEAD_WORDS);
    this.#body = Buffer.from(memory, this.#head.byteLength);
    this.#numbers = new Float64Array(memory, this.#head.byteLength);
  }

  /** For the event loop, when all that it asked is answered. False: the group has to go as a message. */
  put({ rows, text, buffer }: Pack): boolean {
    const head = this.#head;
    const fits = buffer.byteLength + 3 * text.length <= this.#body.length;
    if (!fits || Atomics.load(head, STATE) !== OPEN || !text.isWellFormed()) return false;
    this.#body.set(new Uint8Array(buffer));
    head[ROWS] = rows;
    head[BUFFER_BYTES] = buffer.byteLength;
    head[TEXT_BYTES] = this.#body.write(text, buffer.byteLength);
    return this.#wake(FILLED);
  }

  /** For the event loop, in the turn of `put`: the answer if it comes at once. Otherwise it is a message. */
  answer(): PublishAnswer | undefined {
    const [head, numbers] = [this.#head, this.#numbers];
    if (head[ROWS] > AWAITED_ROWS || !this.#forAnswer.worthwhile()) return undefined;
    Atomics.store(head, REPLY, OPEN);
    if (Atomics.load(head, STATE) !== OPEN) this.#forAnswer.while(head, REPLY, OPEN);
    if (Atomics.exchange(head, REPLY, CLOSED) !== FILLED) return undefined;
    const end = 2 + head[ROWS];
    const counters: number[] = [];
    for (let i = 0; i < head[COUNTERS]; i++) counters.push(numbers[end + i]);
    const sizes = numbers[0] === NO_SIZES
      ? undefined
      : { pages: numbers[0], logFrames: numbers[1] };
    return { offsets: numbers.slice(2, end), counters, sizes };
  }

  /** For the event loop: it has sent `count` messages so far, which the writer must not keep waiting. */
  posted(count: number): void {
    Atomics.store(this.#head, POSTED, count);
    this.#wake(CLOSED);
  }

  /** For the writer, before it answers. `take` has to follow. */
  open(): void {
    Atomics.store(this.#head, STATE, OPEN);
  }

  /** For the writer. False: the answer has to go as a message. */
  reply({ offsets, failures, counters, sizes, evicted }: PublishAnswer): boolean {
    if (offsets === undefined || failures !== undefined || evicted !== undefined) return false;
    const numbers = this.#numbers;
    const fits = 2 + offsets.length + counters.length <= numbers.length;
    if (!fits || Atomics.load(this.#head, REPLY) !== OPEN) return false;
    numbers[0] = sizes?.pages ?? NO_SIZES;
    numbers[1] = sizes?.logFrames ?? NO_SIZES;
    numbers.set(offsets, 2);
    numbers.set(counters, 2 + offsets.length);
    this.#head[COUNTERS] = counters.length;
    return Atomics.compareExchange(this.#head, REPLY, OPEN, FILLED) === OPEN;
  }

  /**
   * For the writer, which has `received` messages so far: the group that comes within `waitMs`.
   * @param soon its client has waited for the last answer
   */
  take(received: number, waitMs: number, soon = false): Pack | undefined {
    const head = this.#head;
    if (Atomics.load(head, POSTED) === (received | 0)) {
      if (soon && this.#forGroup.worthwhile()) this.#forGroup.while(head, STATE, OPEN);
      Atomics.wait(head, STATE, OPEN, waitMs);
    }
    if (Atomics.exchange(head, STATE, CLOSED) !== FILLED) return undefined;
    const bytes = new Uint8Array(head[BUFFER_BYTES]);
    bytes.set(new Uint8Array(this.memory, head.byteLength, bytes.length));
    const text = this.#body.toString("utf8", bytes.length, bytes.length + head[TEXT_BYTES]);
    return { rows: head[ROWS], text, buffer: bytes.buffer };
  }

  #wake(state: number): boolean {
    if (Atomics.compareExchange(this.#head, STATE, OPEN, state) !== OPEN) return false;
    Atomics.notify(this.#head, STATE);
    return true;
  }
}
