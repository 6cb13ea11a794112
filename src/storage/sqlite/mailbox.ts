import { Buffer } from "node:buffer";
import type { Pack } from "../database/packing.ts";

const STATE = 0, POSTED = 1, ROWS = 2, BUFFER_BYTES = 3, TEXT_BYTES = 4;
const HEAD_WORDS = 8;
const CLOSED = 0, OPEN = 1, FILLED = 2;

/** A larger group goes as a message, whose cost it hardly feels. */
const MAILBOX_BYTES = 64 * 1024;

/**
 * Shared memory through which the next publish group reaches a writer that has just answered the last.
 * A message, with the turn of the writer's event loop that it takes, costs more than a small commit.
 *
 * ```
 * closed --open--> open --put--> filled --take--> closed
 *                    '--posted, or take gives up--> closed
 * ```
 */
export class Mailbox {
  readonly #head: Int32Array;
  readonly #body: Buffer;

  constructor(readonly memory = new SharedArrayBuffer(MAILBOX_BYTES)) {
    this.#head = new Int32Array(memory, 0, HEAD_WORDS);
    this.#body = Buffer.from(memory, this.#head.byteLength);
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

  /** For the event loop: it has sent `count` messages so far, which the writer must not keep waiting. */
  posted(count: number): void {
    Atomics.store(this.#head, POSTED, count);
    this.#wake(CLOSED);
  }

  #wake(state: number): boolean {
    if (Atomics.compareExchange(this.#head, STATE, OPEN, state) !== OPEN) return false;
    Atomics.notify(this.#head, STATE);
    return true;
  }

  /** For the writer, before it answers. `take` has to follow. */
  open(): void {
    Atomics.store(this.#head, STATE, OPEN);
  }

  /** For the writer, which has `received` messages so far: the group that comes within `waitMs`. */
  take(received: number, waitMs: number): Pack | undefined {
    const head = this.#head;
    if (Atomics.load(head, POSTED) === (received | 0)) Atomics.wait(head, STATE, OPEN, waitMs);
    if (Atomics.exchange(head, STATE, CLOSED) !== FILLED) return undefined;
    const bytes = new Uint8Array(head[BUFFER_BYTES]);
    bytes.set(new Uint8Array(this.memory, head.byteLength, bytes.length));
    const text = this.#body.toString("utf8", bytes.length, bytes.length + head[TEXT_BYTES]);
    return { rows: head[ROWS], text, buffer: bytes.buffer };
  }
}
