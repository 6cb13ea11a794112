import { clearImmediate, setImmediate } from "node:timers";
import type { Context } from "../broker/context.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import type { OrderedAnswers } from "./answers.ts";
import { InputBacklog } from "./input_backlog.ts";
import { Decoder } from "./codec/decoder.ts";
import { MalformedPacket } from "./codec/fault.ts";
import { InputBuffer } from "../platform/input_buffer.ts";
import type { KeepAlive } from "./keep_alive.ts";
import type { OutputQueue } from "./output_queue.ts";
import type { Pacing } from "./pacing.ts";
import type { InboundPacket, SubscribePacket, UnsubscribePacket } from "./packet.ts";
import { memory } from "../platform/memory/account.ts";
import { SMALL_OWNER_BYTES } from "../platform/memory/holders.ts";
import { OUT_OF_MEMORY, UNFINISHED_PACKETS } from "../broker/memory_use.ts";
import type { Refusal } from "../broker/refusals/reason.ts";
import type { Dialect, NestedPackets } from "./dialect.ts";

/**
 * How long a connection may handle the packets from one socket read before it yields to the event
 * loop.
 */
const TURN_MS = 10;

/**
 * Protects the broker from a client that sends requests but never reads the replies. The broker
 * stops reading from a connection when its unsent replies exceed this many bytes plus the maximum
 * message size.
 *
 * Messages sent to the client have their own limit and do not count. Otherwise a client that is
 * busy writing a large publish could deadlock with the broker, each waiting for the other to read.
 */
const MOST_ANSWER_BYTES = 512 * 1024;

const INPUT_BYTES = { smallest: 128, largest: 64 * 1024 };

/** Bounds the work that comes before the first answer of a batch. */
const MOST_IN_BATCH = 128;

export interface PacketHandler {
  readonly reading: boolean;
  /** The client id, or the client's address before the CONNECT is accepted. */
  readonly name: string;
  bytesReceived: number;
  readonly pacing: Pacing;
  readonly keepAlive: KeepAlive;
  readonly output: OutputQueue;
  readonly dialect: Dialect;
  /**
   * Returns false to pause decoding, so that the read loop can apply backpressure or yield before
   * the next packet.
   */
  take(packet: InboundPacket): boolean;
  end(reason: Refusal): void;
  readingEnded(fault: MalformedPacket | undefined): void;
  readingFailed(error: unknown): void;
}

/**
 * The read loop of an MQTT connection. The loop uses callbacks, because a waiting async function
 * would use memory for every idle connection.
 */
export class PacketInput {
  readonly #input = new InputBuffer(INPUT_BYTES);
  readonly #decoder: Decoder;
  readonly #onRead = this.#handle.bind(this);
  readonly #onPacket = this.#take.bind(this);
  readonly #onError = this.#failed.bind(this);
  #uncount: (() => void) | undefined;
  #readHadBatch = false;
  #readWasLeftToAnswers = false;
  readonly #backlog: InputBacklog;
  #pausedMs = 0;
  #pausedAt: number | undefined;
  /** Called once, when bytes arrive after everything that the client had sent was read. */
  afterPause: (() => void) | undefined;

  constructor(
    private readonly link: ByteLink,
    private readonly handler: PacketHandler,
    private readonly answers: OrderedAnswers,
    private readonly context: Context,
  ) {
    this.#backlog = new InputBacklog(answers);
    this.#decoder = new Decoder({
      maximumPacketSize: context.limits.maxMessageSize,
      maximumConnectSize: context.limits.maxConnectSize,
    });
  }

  /** The time in which the connection was not read, because the broker had work to finish first. */
  get pausedMs(): number {
    if (this.#pausedAt === undefined) return this.#pausedMs;
    return this.#pausedMs + this.context.clock.monotonic() - this.#pausedAt;
  }

  #endPause(): void {
    this.#pausedMs = this.pausedMs;
    this.#pausedAt = undefined;
  }

  read(): void {
    if (!this.handler.reading) return this.#ended();
    const reading = this.link.read(this.#input.space());
    (this.afterPause ? this.#noticePause(reading) : reading).then(this.#onRead, this.#onError);
    // The rest of an unfinished packet is still on its way.
    if (this.#backlog.exists && this.#decoder.carryBytes === 0) this.#backlog.endIfQuiet();
  }

  /** Bytes that have already arrived are read within one turn of the event loop. */
  async #noticePause(reading: Promise<number | null>): Promise<number | null> {
    let paused = false;
    const nextTurn = setImmediate(() => paused = true);
    const count = await reading;
    clearImmediate(nextTurn);
    if (paused) {
      const { afterPause } = this;
      this.afterPause = undefined;
      afterPause?.();
    }
    return count;
  }

  /** Says that nothing refers to a decoded payload any more, so the next read may overwrite it. */
  release(payload: Uint8Array): void {
    this.#decoder.release(payload);
  }

  /**
   * Says that only the answers may still refer to a decoded payload. A later read may overwrite it
   * once they have no originals. Returns true if it may be overwritten at once.
   */
  leaveToAnswers(payload: Uint8Array): boolean {
    this.#readWasLeftToAnswers = true;
    return this.#decoder.release(payload);
  }

  /** Takes the packets of the same type that have arrived right behind the one being handled. */
  following<Packet extends SubscribePacket | UnsubscribePacket>({ type }: Packet): Packet[] {
    const packets: Packet[] = [];
    this.#readHadBatch = true;
    while (packets.length < MOST_IN_BATCH - 1 && !this.handler.dialect.nested?.pending) {
      const packet = this.#decoder.nextOf(type);
      if (packet === undefined) break;
      packets.push(packet as Packet);
    }
    this.context.counters.packetsReceived += packets.length;
    return packets;
  }

  #take(packet: InboundPacket): boolean {
    this.context.counters.packetsReceived++;
    return !this.handler.dialect.nested?.enter(packet) && this.handler.take(packet);
  }

  #takeNested(nested: NestedPackets): MalformedPacket | undefined {
    try {
      while (nested.pending && this.handler.take(nested.next()));
    } catch (error) {
      if (error instanceof MalformedPacket) return error;
      throw error;
    }
  }

  /**
   * Applies the memory limit to a large packet that has only partly arrived. `grown` is the number
   * of bytes that the last read added to the packet or to its buffer.
   */
  #countUnfinished(grown: number): void {
    const { handler } = this;
    if (this.#decoder.carryBytes < SMALL_OWNER_BYTES) {
      this.#uncount?.();
      this.#uncount = undefined;
      return;
    }
    if (this.#uncount === undefined) {
      this.#uncount = memory.add({
        name: UNFINISHED_PACKETS,
        measure: (report) => report(this.#decoder.carryBytes, "client", handler.name),
        giveUp: () => this.#admitUnfinished(0),
      });
    }
    this.#admitUnfinished(grown);
  }

  #admitUnfinished(bytes: number): void {
    const { handler } = this;
    if (!handler.reading || memory.admits(UNFINISHED_PACKETS, bytes, "client", handler.name)) {
      return;
    }
    handler.end(OUT_OF_MEMORY);
  }

  #ended(fault?: MalformedPacket): void {
    this.#uncount?.();
    this.handler.readingEnded(fault);
  }

  #failed(error: unknown): void {
    this.#uncount?.();
    this.handler.readingFailed(error);
  }

  /** A usual read waits for nothing, and is handled without a promise. */
  #handle(count: number | null): void {
    const { handler } = this;
    if (count === null || !handler.reading) return this.#ended();
    try {
      this.context.counters.bytesReceived += count;
      handler.bytesReceived += count;
      this.#backlog.bytesArrived(count);
      // The rest comes before decoding, which is the step that allocates memory.
      const restMs = memory.restAfter(count);
      const waiting = restMs > 0 ? this.#decodeAfter(restMs, count) : this.#decode(count);
      waiting?.catch(this.#onError);
    } catch (error) {
      this.#failed(error);
    }
  }

  async #decodeAfter(restMs: number, count: number): Promise<void> {
    const { pacing } = this.handler;
    this.#backlog.paused();
    this.#pausedAt = this.context.clock.monotonic();
    pacing.busy = pacing.rest(restMs);
    await pacing.untilReady();
    this.#endPause();
    // Connections that are closed for lack of memory must not enlarge their buffers any more.
    return this.handler.reading ? this.#decode(count) : this.#ended();
  }

  #decode(count: number): Promise<void> | void {
    const { handler, context: { clock } } = this;
    const decoder = this.#decoder;
    const carried = decoder.carryBytes;
    const turn = clock.monotonic();
    handler.keepAlive.heard(turn);
    const fault = decoder.decode(this.#input.filled(count), this.#onPacket);
    if (fault !== undefined) return this.#ended(fault);
    const waits = decoder.paused || handler.pacing.mustWait ||
      count > INPUT_BYTES.smallest && clock.monotonic() - turn >= TURN_MS;
    return waits ? this.#decodeRest(count, carried, turn) : this.#readOn(count, carried);
  }

  async #decodeRest(count: number, carried: number, turn: number): Promise<void> {
    const { handler, handler: { pacing }, context: { clock } } = this;
    const decoder = this.#decoder;
    this.#pausedAt = turn;
    while (handler.reading) {
      if (pacing.mustWait) {
        this.#backlog.paused();
        await pacing.untilReady();
      }
      if (!decoder.paused && count <= INPUT_BYTES.smallest) break;
      // Yield, or packets that need no waiting would block the event loop until the buffer is
      // empty.
      if (clock.monotonic() - turn >= TURN_MS) {
        await new Promise((resolve) => setTimeout(resolve, 0));
        turn = clock.monotonic();
      }
      if (!decoder.paused) break;
      const fault = handler.dialect.nested?.pending
        ? this.#takeNested(handler.dialect.nested)
        : decoder.resume(this.#onPacket);
      if (fault !== undefined) return this.#ended(fault);
    }
    this.#endPause();
    return this.#readOn(count, carried);
  }

  /** `carried` is the size of the decoder's buffer for an incomplete packet before this read. */
  #readOn(count: number, carried: number): Promise<void> | void {
    const { handler, handler: { pacing, output } } = this;
    const decoder = this.#decoder;
    this.#judgeBacklog(count);
    const held = decoder.holdsInput || this.#readWasLeftToAnswers && this.answers.hasOriginals;
    this.#input.used(count, held, this.#readHadBatch);
    this.#readHadBatch = this.#readWasLeftToAnswers = false;
    if (decoder.carryBytes >= SMALL_OWNER_BYTES || this.#uncount) {
      this.#countUnfinished(Math.max(count, decoder.carryBytes - carried));
    }
    const mostUnread = this.context.limits.maxMessageSize + MOST_ANSWER_BYTES;
    if (output.unsentReplies > mostUnread) {
      pacing.busy = untilTaken(handler, mostUnread);
      return this.#readAfter(pacing.untilReady());
    }
    // If these packets are being stored, their commit begins first, and the read starts meanwhile.
    return pacing.idle ? this.read() : this.#readAfter(undefined);
  }

  /** Decides after a read whether answered publishes stay for comparing with a repeat. */
  #judgeBacklog(count: number): void {
    const { answers } = this;
    if (!answers.hasOriginals || memory.short) return this.#backlog.end();
    this.#backlog.readHandled(
      this.#input.isOutgrownBy(count) || this.#decoder.carryBytes > 0 && answers.outstanding > 0,
    );
  }

  async #readAfter(waiting: Promise<void> | undefined): Promise<void> {
    await waiting;
    this.read();
  }
}

async function untilTaken(handler: PacketHandler, mostUnread: number): Promise<void> {
  while (handler.reading && handler.output.unsentReplies > mostUnread) await handler.output.taken();
}
