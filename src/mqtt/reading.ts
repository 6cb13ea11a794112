import type { Context } from "../broker/context.ts";
import type { ByteLink } from "../doors/byte_link.ts";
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
}

/** Hands the packets of `link` to `taker` at its pace, until either ends or the bytes are no packet. */
export async function readPackets(
  link: ByteLink,
  taker: PacketTaker,
  { clock, counters, limits }: Context,
): Promise<MalformedPacket | undefined> {
  const { pacing, keepAlive, output } = taker;
  const input = new InputBuffer();
  const decoder = new Decoder({
    maximumPacketSize: limits.maxMessageSize,
    maximumConnectSize: limits.maxConnectSize,
  });
  const mostUnread = limits.maxMessageSize + MOST_ANSWER_BYTES;
  const onPacket = (packet: InboundPacket) => {
    counters.packetsReceived++;
    return taker.take(packet);
  };
  while (taker.reading) {
    const space = input.space();
    const count = await link.read(space);
    if (count === null || !taker.reading) break;
    counters.bytesReceived += count;
    let turn = clock.monotonic();
    keepAlive.heard(turn);
    let fault = decoder.decode(space.subarray(0, count), onPacket);
    while (fault === undefined && taker.reading) {
      if (pacing.mustWait) await pacing.untilReady();
      // What is answered at once would otherwise go on for as long as packets are in hand.
      if (clock.monotonic() - turn >= TURN_MS) {
        await new Promise((resolve) => setTimeout(resolve, 0));
        turn = clock.monotonic();
      }
      if (!decoder.paused) break;
      fault = decoder.resume(onPacket);
    }
    if (fault !== undefined) return fault;
    input.used(count, decoder.holdsInput);
    if (output.buffered > mostUnread) {
      pacing.busy = untilTaken(taker, mostUnread);
      await pacing.untilReady();
    }
  }
  return undefined;
}

/** Resolves when the peer has taken so much that what it sends may be answered again. */
async function untilTaken(taker: PacketTaker, mostUnread: number): Promise<void> {
  while (taker.reading && taker.output.buffered > mostUnread) await taker.output.taken();
}
