import type { Context } from "../broker/context.ts";
import type { ByteLink } from "../listeners/byte_link.ts";
import { Decoder } from "./codec/decoder.ts";
import type { MalformedPacket } from "./codec/fault.ts";
import { InputBuffer } from "./input_buffer.ts";
import type { KeepAlive } from "./keep_alive.ts";
import type { OutputQueue } from "./output_queue.ts";
import type { Pacing } from "./pacing.ts";
import type { InboundPacket } from "./packet.ts";

/** How long the packets of one read are handled before other connections have their turn. */
const TURN_MS = 10;

/**
 * What may wait unread beside one message of the largest size. Deliveries pause at half of it, so only
 * answers that the client asks for and never reads come so far.
 */
const MOST_ANSWER_BYTES = 512 * 1024;

/** The connection as its reading sees it. */
export interface PacketTaker {
  /** False once the connection ends. */
  readonly reading: boolean;
  readonly pacing: Pacing;
  readonly keepAlive: KeepAlive;
  readonly output: OutputQueue;
  /** False asks `pacing` before the next packet. */
  take(packet: InboundPacket): boolean;
  /** Nothing more is read; `fault` when the bytes were no packet. */
  readingEnded(fault: MalformedPacket | undefined): void;
  /** Nothing more is read, because something threw. */
  readingFailed(error: unknown): void;
}

/**
 * Hands the packets of `link` to `taker` at its pace, until either ends or the bytes are no packet. It is
 * no loop in an async function, whose frame every idle connection would keep, with those of its callers.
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
        // What is answered at once would otherwise go on for as long as packets are in hand.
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

/** Resolves when the peer has taken so much that what it sends may be answered again. */
async function untilTaken(taker: PacketTaker, mostUnread: number): Promise<void> {
  while (taker.reading && taker.output.buffered > mostUnread) await taker.output.taken();
}
