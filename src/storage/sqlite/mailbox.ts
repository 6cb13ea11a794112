import { Buffer } from "node:buffer";
import type { PublishAnswer } from "../database/messages.ts";
import type { Pack } from "../database/packing.ts";
import { Spin } from "./spin.ts";

const STATE = 0, POSTED = 1, ROWS = 2, BUFFER_BYTES = 3, TEXT_BYTES = 4, REPLY = 5, COUNTERS = 6;
const HEAD_WORDS = 8;
const CLOSED = 0, OPEN = 1, FILLED = 2;
const NO_SIZES = -1;

/**
 * The size of the shared buffer. A larger batch is sent with `postMessage`, whose overhead is small
 * in comparison.
 */
const MAILBOX_BYTES = 64 * 1024;

/**
 * The largest batch for whose reply the event loop spins. A larger commit takes longer than a spin
 * lasts.
 */
const AWAITED_ROWS = 32;

/**
 * Passes publish batches to the writer thread, and quick replies back, through shared memory. This
 * avoids `postMessage` and its event-loop turn, which cost more than a small commit. It is used
 * while the writer is waiting after its previous batch. Each direction has one state word, which
 * the receiver opens and closes:
 *
 * ```
 * closed --> open --> filled --> closed
 *              '--- the receiver gives up, and a message follows --> closed
 * ```
 */
export class Mailbox {
  readonly #head: Int32Array;
  readonly #body: Buffer;
  /**
   * A view of the body as a reply: the page count, the WAL frame count, the offsets, and then the
   * counters.
   */
  readonly #numbers: Float64Array;

  readonly #forAnswer = new Spin();
  readonly #forGroup = new Spin();

  constructor(readonly memory = new SharedArrayBuffer(MAILBOX_BYTES)) {
    this.#head = new Int32Array(memory, 0, HEAD_WORDS);
    this.#body = Buffer.from(memory, this.#head.byteLength);
    this.#numbers = new Float64Array(memory, this.#head.byteLength);
  }

  /**
   * Passes a batch to the writer. The event loop calls this only when no other request is pending.
   * Returns false if the batch must be sent with `postMessage`.
   */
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

  /**
   * Spins briefly for the writer's reply. The event loop calls this in the same turn as `put`.
   * Returns undefined if the reply will arrive as a message.
   */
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

  /**
   * Tells the writer that the event loop has posted `count` messages in total, so that it stops
   * waiting here and handles them.
   */
  posted(count: number): void {
    Atomics.store(this.#head, POSTED, count);
    this.#wake(CLOSED);
  }

  /**
   * Opens the mailbox for the next batch. The writer calls this before it replies, and must then
   * call `take`.
   */
  open(): void {
    Atomics.store(this.#head, STATE, OPEN);
  }

  /**
   * Passes the writer's reply to the event loop. Returns false if the reply must be sent with
   * `postMessage`.
   */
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
   * Waits on the writer thread up to `waitMs` for the next batch. Returns undefined if none
   * arrives.
   * @param received the number of posted messages that the writer has handled
   * @param soon true if the event loop spun for the last reply, so the next batch is likely to
   *   follow at once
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
