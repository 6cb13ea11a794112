import { Buffer } from "node:buffer";
import type { PublishAnswer } from "../../database/requests/messages.ts";
import type { Pack } from "../../database/requests/packing.ts";
import { Sleep, Spin } from "./short_wait.ts";

const STATE = 0, POSTED = 1, ROWS = 2, BUFFER_BYTES = 3, TEXT_BYTES = 4, REPLY = 5, COUNTERS = 6;
const HEAD_WORDS = 8;
const CLOSED = 0, OPEN = 1, FILLED = 2, SLEEPING = 3;
const NO_SIZES = -1;

const encoder = new TextEncoder();

/**
 * A larger batch of publishes is sent with `postMessage`, whose overhead matters little for a large
 * batch.
 */
const MAILBOX_BYTES = 64 * 1024;

/**
 * The largest batch, in rows, for which the main thread blocks until the commit is done. A larger
 * batch takes too long to commit.
 */
const AWAITED_ROWS = 32;

/** A reply begins with the numbers of `Sizes`. */
const SIZE_NUMBERS = 3;

/**
 * Passes batches of publishes from the main thread to the writer thread through shared memory, and
 * passes quick replies back. This avoids `postMessage`, which costs more than a small commit. The
 * mailbox works only while the writer thread is waiting for the next batch.
 *
 * Each direction has one integer in shared memory with these states:
 *
 * - closed: the receiver is not waiting, so the sender must use `postMessage`.
 * - open: the receiver is waiting for data. The state returns to closed if the receiver stops
 *   waiting.
 * - sleeping: like open, but the main thread sleeps, so the writer thread must wake it.
 * - filled: the sender has written data. The receiver takes the data and sets the state to closed.
 */
export class Mailbox {
  readonly #head: Int32Array;
  readonly #body: Buffer;
  /**
   * A reply holds the database's page count, the WAL frame count, the free page count, the offsets
   * of the stored messages, and the channel counters.
   */
  readonly #numbers: Float64Array;

  readonly #forAnswer = { spin: new Spin(), sleep: new Sleep() };
  readonly #forGroup = new Spin();
  /**
   * True if the main thread busy-waited for the last reply. The next batch is then likely to follow
   * at once, so the writer thread busy-waits too.
   */
  #nextComesSoon = false;

  constructor(readonly memory = new SharedArrayBuffer(MAILBOX_BYTES)) {
    this.#head = new Int32Array(memory, 0, HEAD_WORDS);
    this.#body = Buffer.from(memory, this.#head.byteLength);
    this.#numbers = new Float64Array(memory, this.#head.byteLength);
  }

  /**
   * The main thread calls this only when no other request is pending. Returns false if the batch
   * must be sent with `postMessage` instead.
   */
  put({ rows, text, buffer }: Pack): boolean {
    const head = this.#head;
    const fits = buffer.byteLength + 3 * text.length <= this.#body.length;
    if (!fits || Atomics.load(head, STATE) !== OPEN || !text.isWellFormed()) return false;
    const { written } = encoder.encodeInto(text, this.#body);
    this.#body.set(new Uint8Array(buffer), written);
    head[ROWS] = rows;
    head[TEXT_BYTES] = written;
    head[BUFFER_BYTES] = buffer.byteLength;
    return this.#wake(FILLED);
  }

  /**
   * The main thread calls this in the event-loop turn in which it sent a batch. Returns undefined
   * if the reply will arrive by `postMessage` instead.
   */
  answer(how: "spin" | "sleep"): PublishAnswer | undefined {
    const head = this.#head, numbers = this.#numbers, wait = this.#forAnswer[how];
    if (head[ROWS] > AWAITED_ROWS || !wait.worthwhile()) return undefined;
    const waiting = how === "spin" ? OPEN : SLEEPING;
    Atomics.store(head, REPLY, waiting);
    if (Atomics.load(head, STATE) !== OPEN) wait.while(head, REPLY, waiting);
    if (Atomics.exchange(head, REPLY, CLOSED) !== FILLED) return undefined;
    const end = SIZE_NUMBERS + head[ROWS];
    const counters: number[] = [];
    for (let i = 0; i < head[COUNTERS]; i++) counters.push(numbers[end + i]);
    const sizes = numbers[0] === NO_SIZES
      ? undefined
      : { pages: numbers[0], logFrames: numbers[1], freePages: numbers[2] };
    return { offsets: numbers.slice(SIZE_NUMBERS, end), counters, sizes };
  }

  /**
   * Wakes the writer thread for a request that comes by `postMessage`. `count` is the total number
   * of such requests so far.
   */
  posted(count: number): void {
    Atomics.store(this.#head, POSTED, count);
    this.#wake(CLOSED);
  }

  /**
   * The writer thread calls this before it replies to the previous batch. It must then call `take`
   * to wait for the next batch.
   */
  open(): void {
    Atomics.store(this.#head, STATE, OPEN);
  }

  /** Returns false if the reply must be sent with `postMessage` instead. */
  reply(answer: PublishAnswer): boolean {
    const head = this.#head;
    const waiting = Atomics.load(head, REPLY);
    this.#nextComesSoon = waiting === OPEN;
    if (waiting !== OPEN && waiting !== SLEEPING) return false;
    const state = this.#write(answer) ? FILLED : CLOSED;
    if (Atomics.compareExchange(head, REPLY, waiting, state) !== waiting) return false;
    if (waiting === SLEEPING) Atomics.notify(head, REPLY);
    return state === FILLED;
  }

  /** Returns false if the reply cannot be passed that way. */
  #write({ offsets, failures, counters, sizes }: PublishAnswer): boolean {
    if (offsets === undefined || failures !== undefined) return false;
    const numbers = this.#numbers;
    if (SIZE_NUMBERS + offsets.length + counters.length > numbers.length) return false;
    numbers[0] = sizes?.pages ?? NO_SIZES;
    numbers[1] = sizes?.logFrames ?? NO_SIZES;
    numbers[2] = sizes?.freePages ?? NO_SIZES;
    numbers.set(offsets, SIZE_NUMBERS);
    numbers.set(counters, SIZE_NUMBERS + offsets.length);
    this.#head[COUNTERS] = counters.length;
    return true;
  }

  /**
   * Returns undefined if no batch arrives within `waitMs`. `received` is the number of
   * `postMessage` requests that the writer thread has handled so far.
   */
  take(received: number, waitMs: number): Pack | undefined {
    const head = this.#head, soon = this.#nextComesSoon;
    this.#nextComesSoon = false;
    if (Atomics.load(head, POSTED) === (received | 0)) {
      if (soon && this.#forGroup.worthwhile()) this.#forGroup.while(head, STATE, OPEN);
      Atomics.wait(head, STATE, OPEN, waitMs);
    }
    if (Atomics.exchange(head, STATE, CLOSED) !== FILLED) return undefined;
    const bytes = new Uint8Array(head[BUFFER_BYTES]);
    bytes.set(new Uint8Array(this.memory, head.byteLength + head[TEXT_BYTES], bytes.length));
    const text = this.#body.toString("utf8", 0, head[TEXT_BYTES]);
    return { rows: head[ROWS], text, buffer: bytes.buffer };
  }

  #wake(state: number): boolean {
    if (Atomics.compareExchange(this.#head, STATE, OPEN, state) !== OPEN) return false;
    Atomics.notify(this.#head, STATE);
    return true;
  }
}
