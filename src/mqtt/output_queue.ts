import type { Clock } from "../platform/clock.ts";
import type { Timer, Timers } from "../platform/timers.ts";
import { PacketWriter } from "./codec/encode.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import { readingMs } from "../broker/bursts.ts";

/** Looks that a write which stands still is given within `limits.write_timeout`. */
const LOOKS = 8;

/** Bytes of one write, so that progress within a large message is seen. */
const WRITE_BYTES = 32 * 1024;

interface WriteLimits {
  readonly writeTimeoutMs: number | undefined;
  /** Bytes a second. */
  readonly slowestReader: number | undefined;
}

/** The connection as its output sees it. */
export interface OutputOwner {
  /** By this a peer that reads slowly is told from one that does not read. */
  readonly deliveriesAnswered: number;
  /** A write has left nothing behind. */
  drained(): void;
  /** Told once, when the peer is gone or took nothing in time. */
  writeFailed(timedOut: boolean): void;
}

/**
 * What leaves on one connection: packets collect in the writer during a turn and leave in one write at
 * its end. A peer that neither takes bytes nor answers a delivery for `limits.write_timeout` is cut, once
 * the slowest reader would have emptied the system's buffers, where reading cannot be seen. Time in
 * which the broker itself stood still is not the peer's: nothing could have been written then.
 */
export class OutputQueue {
  readonly packets = new PacketWriter();
  #writing = false;
  #scheduled = false;
  #pending = 0;
  /** How long the write at hand has stood still, as far as it was looked at. */
  #stoodMs = 0;
  #lookedAt = 0;
  #written = 0;
  #answers = 0;
  #timer: Timer | undefined;
  #stopped = false;
  #idle: PromiseWithResolvers<void> | undefined;
  #taken: PromiseWithResolvers<void> | undefined;

  /** `tally` counts what was written. */
  constructor(
    private readonly link: ByteLink,
    private readonly tally: { bytesSent: number; packetsSent: number },
    private readonly clock: Clock,
    private readonly timers: Timers,
    private readonly limits: WriteLimits,
    private readonly sender: OutputOwner,
  ) {}

  /** Bytes not yet taken by the socket. */
  get buffered(): number {
    return this.packets.length + this.#pending;
  }

  /** What the turn wrote leaves at its end. */
  schedule(): void {
    if (this.#writing || this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    queueMicrotask(() => {
      this.#scheduled = false;
      void this.#run();
    });
  }

  async #run(): Promise<void> {
    if (this.#writing || this.#stopped) return;
    this.#writing = true;
    try {
      for (;;) {
        const piece = this.packets.take();
        if (piece === undefined) break;
        this.#pending = piece.length;
        for (let at = 0; at < piece.length; at += WRITE_BYTES) {
          const part = piece.length > WRITE_BYTES ? piece.subarray(at, at + WRITE_BYTES) : piece;
          this.#stoodMs = 0;
          this.#lookedAt = this.clock.monotonic();
          this.#answers = this.sender.deliveriesAnswered;
          this.#watch();
          await this.link.write(part);
          this.tally.bytesSent += part.length;
          this.#written += part.length;
          this.#pending -= part.length;
        }
        this.packets.release();
        this.tally.packetsSent += this.packets.uncounted;
        this.packets.uncounted = 0;
        this.#settleTaken();
        if (this.packets.length === 0) this.sender.drained();
        if (this.#stopped) break;
      }
    } catch {
      this.stop();
      this.sender.writeFailed(false);
    } finally {
      this.#pending = 0;
      this.#writing = false;
      this.#settleIdle();
    }
  }

  /**
   * One timer for many writes: it looks, a few times within the timeout, whether the write at hand is
   * one that stands still. A look that comes late says that the broker was late, not the peer.
   */
  #watch(): void {
    const timeoutMs = this.limits.writeTimeoutMs;
    if (timeoutMs === undefined || this.#timer !== undefined) return;
    const stepMs = Math.max(1, Math.floor(timeoutMs / LOOKS));
    const look = () => {
      this.#timer = undefined;
      if (this.#stopped || this.#pending === 0) return;
      const now = this.clock.monotonic();
      this.#stoodMs += Math.min(now - this.#lookedAt, 2 * stepMs);
      this.#lookedAt = now;
      const answers = this.sender.deliveriesAnswered;
      if (answers !== this.#answers) this.#stoodMs = 0;
      this.#answers = answers;
      const leftMs = timeoutMs + this.#unseenMs - this.#stoodMs;
      if (leftMs <= 0) {
        this.stop();
        this.sender.writeFailed(true);
      } else this.#timer = this.timers.after(Math.min(stepMs, leftMs), look);
    };
    this.#timer = this.timers.after(stepMs, look);
  }

  /** A connection that ends is not waited for that long: somebody waits for its last packet. */
  get #unseenMs(): number {
    return this.#idle !== undefined ? 0 : readingMs(this.#written, this.limits.slowestReader);
  }

  /** Resolves once everything was written, or the connection failed. */
  flushed(): Promise<void> {
    this.schedule();
    if (this.#stopped || this.buffered === 0) return Promise.resolve();
    return (this.#idle ??= Promise.withResolvers()).promise;
  }

  /** Resolves once the write at hand was taken, or the connection failed. */
  taken(): Promise<void> {
    this.schedule();
    if (this.#stopped || this.buffered === 0) return Promise.resolve();
    return (this.#taken ??= Promise.withResolvers()).promise;
  }

  #settleTaken(): void {
    this.#taken?.resolve();
    this.#taken = undefined;
  }

  /** Whether the connection ended with a write that could not be made. */
  get failed(): boolean {
    return this.#stopped;
  }

  #settleIdle(): void {
    this.#settleTaken();
    if (this.buffered > 0 && !this.#stopped) return this.schedule();
    this.#idle?.resolve();
    this.#idle = undefined;
  }

  /** Nothing is written any more. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (!this.#writing) this.#settleIdle();
  }
}
