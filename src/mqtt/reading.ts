import type { Context } from "../broker/context.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import { Decoder } from "./codec/decoder.ts";
import type { MalformedPacket } from "./codec/fault.ts";
import { InputBuffer } from "./input_buffer.ts";
import type { KeepAlive } from "./keep_alive.ts";
import type { OutputQueue } from "./output_queue.ts";
import type { Pacing } from "./pacing.ts";
import type { InboundPacket } from "./packet.ts";

/**
 * How long a connection may handle the packets from one socket read before it yields to the event
 * loop.
 */
const TURN_MS = 10;

/**
 * Protects the broker from a client that sends requests but never reads the replies. The broker
 * stops reading from a connection when its unsent output exceeds this many bytes plus the maximum
 * message size.
 *
 * Messages delivered to a subscriber cannot cause this stop, because delivery already pauses at
 * half of this value.
 */
const MOST_ANSWER_BYTES = 512 * 1024;

/** The side of an MQTT connection that receives decoded packets from the read loop. */
export interface PacketTaker {
  /** False once the connection is closing. */
  readonly reading: boolean;
  readonly pacing: Pacing;
  readonly keepAlive: KeepAlive;
  readonly output: OutputQueue;
  /**
   * Handles one packet. Returns false to pause decoding, so that the read loop can apply
   * backpressure or yield before the next packet.
   */
  take(packet: InboundPacket): boolean;
  /** Called when reading has ended. `fault` is set if the cause was a malformed packet. */
  readingEnded(fault: MalformedPacket | undefined): void;
  /** Called when reading has ended because of an exception. */
  readingFailed(error: unknown): void;
}

/**
 * The read loop of an MQTT connection. It decodes packets from the socket and passes them on, with
 * backpressure. It stops when the connection ends or a packet is malformed.
 *
 * The loop uses callbacks, because a waiting async function would use memory for every idle
 * connection.
 */
export class PacketInput {
  readonly #input = new InputBuffer();
  readonly #decoder: Decoder;
  readonly #onRead = this.#handle.bind(this);
  readonly #onPacket = this.#take.bind(this);
  readonly #onError: (error: unknown) => void;

  constructor(
    private readonly link: ByteLink,
    private readonly taker: PacketTaker,
    private readonly context: Context,
  ) {
    this.#onError = taker.readingFailed.bind(taker);
    this.#decoder = new Decoder({
      maximumPacketSize: context.limits.maxMessageSize,
      maximumConnectSize: context.limits.maxConnectSize,
    });
  }

  read(): void {
    if (!this.taker.reading) return this.taker.readingEnded(undefined);
    this.link.read(this.#input.space()).then(this.#onRead, this.#onError);
  }

  #take(packet: InboundPacket): boolean {
    this.context.counters.packetsReceived++;
    return this.taker.take(packet);
  }

  async #handle(count: number | null): Promise<void> {
    const { taker, context: { clock, counters, limits } } = this;
    if (count === null || !taker.reading) return taker.readingEnded(undefined);
    const { pacing, keepAlive, output } = taker;
    const decoder = this.#decoder;
    try {
      counters.bytesReceived += count;
      let turn = clock.monotonic();
      keepAlive.heard(turn);
      let fault = decoder.decode(this.#input.filled(count), this.#onPacket);
      while (fault === undefined && taker.reading) {
        if (pacing.mustWait) await pacing.untilReady();
        // Yield, or packets that need no waiting would block the event loop until the buffer is
        // empty.
        if (clock.monotonic() - turn >= TURN_MS) {
          await new Promise((resolve) => setTimeout(resolve, 0));
          turn = clock.monotonic();
        }
        if (!decoder.paused) break;
        fault = decoder.resume(this.#onPacket);
      }
      if (fault !== undefined) return taker.readingEnded(fault);
      this.#input.used(count, decoder.holdsInput);
      const mostUnread = limits.maxMessageSize + MOST_ANSWER_BYTES;
      if (output.buffered > mostUnread) {
        pacing.busy = untilTaken(taker, mostUnread);
        await pacing.untilReady();
      }
      this.read();
    } catch (error) {
      taker.readingFailed(error);
    }
  }
}

/**
 * Waits for the client to read, until at most `mostUnread` bytes of output remain unsent. Also
 * resolves when the connection ends.
 */
async function untilTaken(taker: PacketTaker, mostUnread: number): Promise<void> {
  while (taker.reading && taker.output.buffered > mostUnread) await taker.output.taken();
}
