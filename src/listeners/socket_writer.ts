import { memory } from "../platform/memory/account.ts";
import type { OutputBuffer } from "../platform/output_buffer.ts";
import type { ByteLink } from "./byte_link.ts";

const NOW = Promise.resolve();

export interface WriteEvents {
  /** Larger output is split, unless the link has `writeSome`. Unset means no limit. */
  readonly maxWriteBytes?: number;
  /**
   * Called just before bytes are taken from the output buffer. It can still append to that write.
   */
  beforeTake?(): void;
  beforeWrite(): void;
  /** Called after the socket has accepted a write of `bytes` bytes, even if `stop` was called meanwhile. */
  afterWrite?(bytes: number): void;
  /**
   * Called at most once, when a socket write fails or another callback of this interface throws.
   * Nothing more is written afterwards.
   */
  writeFailed(error: unknown): void;
}

/**
 * Writes the output buffer of one connection to its socket, one write at a time. Writing starts in
 * a microtask, so packets from the same tick are sent together. Output that is added during a write
 * joins the next write. This class has no timeout and no buffer limit; each protocol applies its
 * own. It uses callbacks, because an async function would be allocated for each small packet.
 */
export class SocketWriter {
  #written = 0;
  /** The output that was taken last. Its last `#pending` bytes remain to be written. */
  #piece: Uint8Array | undefined;
  #pending = 0;
  #state: "idle" | "scheduled" | "writing" = "idle";
  #stopped = false;
  #flushed: PromiseWithResolvers<void> | undefined;
  #taken: PromiseWithResolvers<void> | undefined;

  constructor(
    private readonly link: ByteLink,
    private readonly output: OutputBuffer,
    private readonly events: WriteEvents,
  ) {}

  /** The total number of bytes that the socket has accepted. */
  get written(): number {
    return this.#written;
  }

  /** The bytes that were taken from the output buffer but that the socket has not accepted yet. */
  get pending(): number {
    return this.#pending;
  }

  /** The bytes that the socket has not accepted yet, including those still in the buffer. */
  get buffered(): number {
    return this.output.length + this.#pending;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  get flushing(): boolean {
    return this.#flushed !== undefined;
  }

  schedule(): void {
    if (this.#state !== "idle" || this.#stopped) return;
    this.#state = "scheduled";
    void NOW.then(() => this.#write()); // Packets of the same tick join this write.
  }

  /** Starts the next write, or ends the run of writes if nothing is left. */
  #write(): void {
    const { events, link } = this;
    this.#state = "writing";
    try {
      if (this.#pending === 0 && !this.#take()) return this.#rest();
      const piece = this.#piece!;
      const most = link.writeSome ? Infinity : events.maxWriteBytes ?? Infinity;
      const at = piece.length - this.#pending;
      const part = at > 0 || piece.length > most ? piece.subarray(at, at + most) : piece;
      events.beforeWrite();
      const writing: Promise<number | void> = link.writeSome?.(part) ?? link.write(part);
      writing.then((count) => this.#wrote(count ?? part.length), (error) => this.#fail(error));
    } catch (error) {
      this.#fail(error);
    }
  }

  #take(): boolean {
    if (this.#stopped) return false;
    this.events.beforeTake?.();
    this.#piece = this.output.take();
    if (this.#piece === undefined) return false;
    this.#pending = this.#piece.length;
    memory.grew(this.#pending);
    return true;
  }

  #wrote(bytes: number): void {
    this.#written += bytes;
    this.#pending -= bytes;
    try {
      if (this.#pending === 0) {
        this.output.release();
        this.#resolveTaken();
      }
      this.events.afterWrite?.(bytes);
    } catch (error) {
      return this.#fail(error);
    }
    this.#write();
  }

  #fail(error: unknown): void {
    this.#stopped = true;
    try {
      this.events.writeFailed(error);
    } finally {
      this.#rest();
    }
  }

  #rest(): void {
    this.#piece = undefined;
    this.#pending = 0;
    this.#state = "idle";
    this.#resolveWaiters();
  }

  /** Resolves when all output has been written, or when the writer has stopped. */
  flushed(): Promise<void> {
    this.events.beforeTake?.();
    this.schedule();
    if (this.#stopped || this.buffered === 0) return Promise.resolve();
    return (this.#flushed ??= Promise.withResolvers()).promise;
  }

  /**
   * Resolves when the current socket write has finished, or when the writer has stopped. More
   * output may still be waiting in the buffer.
   */
  taken(): Promise<void> {
    this.schedule();
    if (this.#stopped || this.buffered === 0) return Promise.resolve();
    return (this.#taken ??= Promise.withResolvers()).promise;
  }

  #resolveTaken(): void {
    this.#taken?.resolve();
    this.#taken = undefined;
  }

  #resolveWaiters(): void {
    this.#resolveTaken();
    if (this.buffered > 0 && !this.#stopped) return this.schedule();
    this.#flushed?.resolve();
    this.#flushed = undefined;
  }

  /**
   * Bytes that were already taken from the output buffer are still written, and the rest is never
   * sent.
   */
  stop(): void {
    this.#stopped = true;
    if (this.#state !== "writing") this.#resolveWaiters();
  }
}
