import type { ByteLink } from "../../listeners/byte_link.ts";
import type { Clock } from "../../platform/clock.ts";
import type { QueueItem } from "../queues/source.ts";
import { SocketWriter, type WriteEvents } from "../../listeners/socket_writer.ts";
import { Unwritten } from "./unwritten.ts";
import { FrameWriter } from "../wire/frame_writer.ts";

/** A channel that batches its publisher confirms until the next socket write. */
export interface Confirming {
  flushConfirms(): void;
}

export interface OutboundEvents {
  /**
   * Called when the buffered output falls below the high-water mark after the connection was
   * congested.
   */
  room(): void;
  /** Called after the socket has accepted a write of `bytes` bytes. */
  taken(bytes: number): void;
  /** Called once, when a write to the socket has failed. */
  failed(): void;
}

/**
 * The output buffer counts as full when it holds this multiple of
 * `broker.amqp.outbound_high_water`.
 */
const FULL_AT = 2;

/**
 * The broker may stop reading from a client that does not read its replies. It does so only if at
 * least this many bytes of replies are unsent.
 */
const LEAST_REPLY_BYTES = 64 * 1024;

/** The maximum size of one socket write. TLS copies each write, so a large frame goes in parts. */
const WRITE_BYTES = 128 * 1024;

/**
 * Writes the output of one AMQP connection to its socket. It adds the batched publisher confirms
 * before each write, and treats no-ack deliveries as acknowledged once they are written. It applies
 * backpressure when the client reads slowly.
 */
export class Outbound implements WriteEvents {
  readonly frames = new FrameWriter();
  /** The monotonic time, in milliseconds, at which the last socket write began. */
  lastWriteAt: number;
  readonly #socket: SocketWriter;
  readonly #confirming: Confirming[] = [];
  readonly #unwritten = new Unwritten();
  /** The offset in the connection's output stream at which the last delivered message ends. */
  #deliveredUpTo = 0;
  #starved = false;
  #stopped = false;
  #waiting: (() => void)[] = [];

  constructor(
    link: ByteLink,
    private readonly clock: Clock,
    private readonly highWater: number,
    private readonly events: OutboundEvents,
  ) {
    this.#socket = new SocketWriter(link, this.frames.output, this);
    this.lastWriteAt = clock.monotonic();
  }

  /** The number of bytes that wait to be written to the socket. */
  get buffered(): number {
    return this.#socket.buffered;
  }

  /** True if the buffered output has reached `broker.amqp.outbound_high_water`. */
  get congested(): boolean {
    if (this.#socket.buffered < this.highWater) return false;
    this.#starved = true;
    return true;
  }

  /** True if the output buffer is full. */
  get full(): boolean {
    return this.#socket.buffered >= this.highWater * FULL_AT;
  }

  /** Schedules a socket write after a basic.deliver or basic.get-ok was added to the output. */
  delivered(): void {
    this.#deliveredUpTo = this.#socket.written + this.#socket.buffered;
    this.#socket.schedule();
  }

  /**
   * Returns a promise if the broker must stop reading from the client, because too many replies
   * (such as publisher confirms) are waiting to be sent.
   *
   * Deliveries share the output buffer with replies, but have their own limit. So only the bytes
   * behind the last delivery in the buffer are counted. Otherwise, one large delivery would stop
   * the reading, and the client could not publish or acknowledge until it had received that
   * delivery.
   */
  untilRoomForReplies(): Promise<void> | undefined {
    if (!this.full) return undefined;
    const { written, buffered } = this.#socket;
    const replies = Math.min(buffered, written + buffered - this.#deliveredUpTo);
    const most = Math.max(this.highWater * FULL_AT, LEAST_REPLY_BYTES);
    return replies < most ? undefined : this.untilRoom();
  }

  /**
   * Returns a promise if the output buffer is full, and undefined if it has space. The promise
   * resolves when the client has read enough. The broker waits for it before it answers a
   * basic.get.
   */
  untilRoom(): Promise<void> | undefined {
    if (!this.full || this.#stopped) return undefined;
    this.#starved = true;
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Schedules a socket write. Call it after adding frames to the output buffer. */
  schedule(): void {
    this.#socket.schedule();
  }

  /**
   * Registers a channel that has buffered publisher confirms, so that they are sent with the next
   * socket write.
   */
  confirmsWait(channel: Confirming): void {
    this.#confirming.push(channel);
    this.#socket.schedule();
  }

  /**
   * Treats a delivery to a no-ack consumer as acknowledged once the message has been written to the
   * socket.
   */
  settleWhenWritten(item: QueueItem): void {
    this.#unwritten.add(item, this.#socket.written + this.#socket.buffered);
  }

  /** Resolves when all output has been written, or when writing has stopped. */
  flushed(): Promise<void> {
    return this.#socket.flushed();
  }

  /**
   * Stops writing to the socket, and wakes all callers that wait for space in the output buffer.
   */
  stop(): void {
    this.#stopped = true;
    this.#socket.stop();
    this.#wake();
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  /** Requeues the no-ack deliveries that were never written to the socket. */
  giveBackUnwritten(): void {
    for (const item of this.#unwritten.all()) item.source.requeue([item]);
  }

  get maxWriteBytes(): number {
    return WRITE_BYTES;
  }

  beforeTake(): void {
    for (const channel of this.#confirming) channel.flushConfirms();
    this.#confirming.length = 0;
  }

  beforeWrite(): void {
    this.lastWriteAt = this.clock.monotonic();
  }

  afterWrite(bytes: number): void {
    if (this.#stopped) return;
    const { written } = this.#socket;
    for (const item of this.#unwritten.upTo(written)) item.source.acknowledged(item);
    this.events.taken(bytes);
    if (!this.#starved || this.#socket.buffered >= this.highWater) return;
    this.#starved = false;
    this.#wake();
    this.events.room();
  }

  writeFailed(): void {
    if (!this.#stopped) this.events.failed();
  }
}
