import type { Clock } from "../platform/time/clock.ts";
import type { Timer, Timers } from "../platform/time/timers.ts";
import { PacketWriter } from "./codec/encode.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import { SocketWriter, type WriteEvents } from "../listeners/socket_writer.ts";
import { readingMs } from "../broker/bursts.ts";

/** How many times a stalled write is checked within `limits.write_timeout`. */
const STALL_CHECKS = 8;

/**
 * The maximum size of one write over TLS or WebSocket. A large message is written in parts, so that
 * the write timeout can see that a slow client makes progress.
 */
const WRITE_BYTES = 32 * 1024;

interface WriteLimits {
  readonly writeTimeoutMs: number | undefined;
  /** The assumed read rate of the slowest client, in bytes per second. */
  readonly slowestReader: number | undefined;
}

/** All connections share one such object, which saves memory. */
interface OutputContext {
  readonly counters: { bytesSent: number; packetsSent: number };
  readonly clock: Clock;
  readonly timers: Timers;
  readonly limits: WriteLimits;
}

/** The queues that have written lately. They share the timer of their first check. */
const unchecked = new WeakMap<Timers, Set<OutputQueue>>();

export interface OutputOwner {
  /**
   * The number of messages that the client has acknowledged so far. A rising number shows that a
   * slow client is still reading.
   */
  readonly deliveriesAnswered: number;
  drained(): void;
  writeFailed(timedOut: boolean): void;
}

/**
 * Encodes and sends the packets of one MQTT connection, and detects a client that has stopped
 * reading.
 *
 * A client times out if it accepts no bytes and acknowledges no message for `limits.write_timeout`.
 * Two adjustments keep the timeout fair:
 *
 * - A slow client gets extra time, because the broker cannot see it read from the kernel's buffers.
 * - Time during which the broker itself was blocked does not count.
 */
export class OutputQueue implements WriteEvents {
  readonly packets = new PacketWriter();
  bytesSent = 0;
  readonly #socket: SocketWriter;
  #stalledMs = 0;
  #checkedAt = 0;
  #answers = 0;
  #timer: Timer | undefined;
  /** Set during a `pause`. */
  #paused: Timer | undefined;
  /**
   * The position in the connection's outgoing byte stream at which the last delivered message ends.
   */
  #deliveredUpTo = 0;

  constructor(
    link: ByteLink,
    private readonly context: OutputContext,
    private readonly sender: OutputOwner,
  ) {
    this.packets.framing = link.framing;
    this.#socket = new SocketWriter(link, this.packets.output, this);
  }

  get buffered(): number {
    return this.#socket.buffered;
  }

  /**
   * The number of unsent bytes that were queued after the last PUBLISH to the client. These bytes
   * are replies, such as PUBACK.
   */
  get unsentReplies(): number {
    const { written, buffered } = this.#socket;
    return Math.min(buffered, written + buffered - this.#deliveredUpTo);
  }

  delivered(): void {
    this.#deliveredUpTo = this.#socket.written + this.#socket.buffered;
  }

  get failed(): boolean {
    return this.#socket.stopped;
  }

  /** Call it after encoding packets into this queue. */
  schedule(): void {
    if (this.#paused === undefined) this.#socket.schedule();
  }

  /** Starts no write for `ms`, unless somebody calls `resume` or waits for a write. */
  pause(ms: number): void {
    this.#paused = this.context.timers.after(ms, () => this.resume());
  }

  resume(): void {
    if (this.#paused === undefined) return;
    this.#paused.cancel();
    this.#paused = undefined;
    this.schedule();
  }

  flushed(): Promise<void> {
    this.resume();
    return this.#socket.flushed();
  }

  /** Resolves when the current socket write has finished, or when the connection has failed. */
  taken(): Promise<void> {
    this.resume();
    return this.#socket.taken();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#paused?.cancel();
    unchecked.get(this.context.timers)?.delete(this);
    this.#socket.stop();
  }

  get maxWriteBytes(): number {
    return WRITE_BYTES;
  }

  beforeWrite(): void {
    this.#stalledMs = 0;
    this.#checkedAt = this.context.clock.monotonic();
    this.#answers = this.sender.deliveriesAnswered;
    if (this.#timer === undefined) this.#watch();
  }

  afterWrite(written: number): void {
    // The metrics count MQTT's own bytes, whatever carries them.
    const bytes = written - (this.packets.framing?.lastHeaderBytes ?? 0);
    this.context.counters.bytesSent += bytes;
    this.bytesSent += bytes;
    if (this.#socket.pending > 0) return;
    this.context.counters.packetsSent += this.packets.uncounted;
    this.packets.uncounted = 0;
    if (this.packets.length === 0) this.sender.drained();
  }

  writeFailed(): void {
    this.stop();
    this.sender.writeFailed(false);
  }

  #watch(): void {
    const { timers, limits: { writeTimeoutMs } } = this.context;
    if (writeTimeoutMs === undefined) return;
    const waiting = unchecked.get(timers);
    if (waiting !== undefined) return void waiting.add(this);
    const queues = new Set<OutputQueue>([this]);
    unchecked.set(timers, queues);
    timers.after(checkEveryMs(writeTimeoutMs), () => {
      unchecked.delete(timers);
      for (const queue of queues) if (queue.#socket.pending > 0) queue.#checkAfter(0);
    }, "roughly");
  }

  /**
   * The checks end when all output is written. If the broker itself is blocked, the timer fires
   * late. That delay is not the client's fault. So the time between two checks never counts as more
   * than two timer intervals.
   */
  #check(): void {
    this.#timer = undefined;
    const { clock, limits: { writeTimeoutMs } } = this.context;
    if (this.#socket.pending === 0 || this.#socket.stopped || writeTimeoutMs === undefined) return;
    const stepMs = checkEveryMs(writeTimeoutMs);
    const now = clock.monotonic();
    this.#stalledMs += Math.min(now - this.#checkedAt, 2 * stepMs);
    this.#checkedAt = now;
    const answers = this.sender.deliveriesAnswered;
    if (answers !== this.#answers) this.#stalledMs = 0;
    this.#answers = answers;
    const leftMs = writeTimeoutMs + this.#unseenMs - this.#stalledMs;
    if (leftMs <= 0) {
      this.stop();
      this.sender.writeFailed(true);
    } else this.#checkAfter(Math.min(stepMs, leftMs));
  }

  #checkAfter(ms: number): void {
    this.#timer = this.context.timers.after(ms, () => this.#check());
  }

  /**
   * Extra time that is added to the write timeout, in milliseconds. A slow client may look stalled
   * while it is still reading earlier data from the kernel's buffers. There is no extra time during
   * a flush, such as the one before the connection closes. Otherwise a slow client could make the
   * flush take much longer.
   */
  get #unseenMs(): number {
    return this.#socket.flushing
      ? 0
      : readingMs(this.#socket.written, this.context.limits.slowestReader);
  }
}

function checkEveryMs(timeoutMs: number): number {
  return Math.max(1, Math.floor(timeoutMs / STALL_CHECKS));
}
