import type { ByteLink } from "../../listeners/byte_link.ts";
import { ReadBuffer } from "./read_buffer.ts";
import { WireFault } from "../wire/fault.ts";
import { FRAME_END, FrameDecoder, type FrameSink, WrongProtocol } from "../wire/frames.ts";

/**
 * The callbacks through which the read loop passes frames to a connection and learns when to pause.
 */
export interface FrameConsumer extends FrameSink {
  /** True once the connection has ended. No more frames are handled then. */
  readonly ended: boolean;
  /** Called when bytes have arrived, and when a pause in reading ends. */
  heard(): void;
  /** Counts the bytes of one socket read. */
  countRead(bytes: number): void;
  /** Called when reading pauses, so that the heartbeat timeout can be suspended. */
  resting(): void;
  /**
   * Returns a promise to wait for before the next frame, or undefined if decoding may continue. It
   * is called again after each wait.
   */
  beforeNextFrame(): Promise<void> | undefined;
  /** Handles the frame that was postponed when decoding paused. */
  goOn(): void;
  /**
   * Returns a promise to wait for before the next socket read, or undefined if reading may
   * continue. It is called again after each wait.
   */
  beforeNextRead(): Promise<void> | undefined;
  /** Called after a framing error, when the boundaries of later frames can no longer be found. */
  undecodable(fault: WireFault): void;
  wrongProtocol(): void;
  /** Called if, after a framing error, the received bytes end with connection.close-ok. */
  closeOk(): void;
}

/**
 * The read loop of one AMQP connection. It decodes each read in place, frame by frame. The next
 * read waits until all those frames are handled and backpressure allows more.
 */
export class Inbound {
  readonly #decoder: FrameDecoder;
  #deaf = false;

  constructor(
    private readonly link: ByteLink,
    private readonly reading: FrameConsumer,
  ) {
    this.#decoder = new FrameDecoder(reading);
  }

  /** Sets the maximum size of incoming frames, which is negotiated during tuning. */
  set maximumPayload(bytes: number) {
    this.#decoder.maximumPayload = bytes;
  }

  /** Reads until the connection ends. */
  async run(): Promise<void> {
    const buffer = new ReadBuffer();
    const { reading } = this;
    while (!reading.ended) {
      const { bytes } = buffer;
      const count = await this.link.read(bytes);
      if (count === null || reading.ended) return;
      reading.countRead(count);
      reading.heard();
      if (this.#deaf) {
        if (endsWithCloseOk(bytes, count)) reading.closeOk();
        continue;
      }
      this.#decode(() => this.#decoder.decode(bytes.subarray(0, count)));
      while (this.#decoder.paused && !reading.ended) {
        await this.#rested(() => reading.beforeNextFrame());
        if (!reading.ended) this.#decode(() => this.#resume());
      }
      await this.#rested(() => reading.beforeNextRead());
      buffer.used(count);
    }
  }

  #decode(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#deaf = true;
      if (error instanceof WireFault) this.reading.undecodable(error);
      else if (error instanceof WrongProtocol) this.reading.wrongProtocol();
      else throw error;
    }
  }

  #resume(): void {
    this.reading.goOn();
    this.#decoder.resume();
  }

  async #rested(wanted: () => Promise<void> | undefined): Promise<void> {
    const { reading } = this;
    for (let wait = wanted(); wait !== undefined && !reading.ended; wait = wanted()) {
      reading.resting();
      await wait;
      reading.heard();
    }
  }
}

/**
 * The encoded connection.close-ok frame. After a framing error, it is recognized by comparing the
 * last bytes of a read.
 */
const CLOSE_OK = Uint8Array.of(1, 0, 0, 0, 0, 0, 4, 0, 10, 0, 51, FRAME_END);

function endsWithCloseOk(bytes: Uint8Array, count: number): boolean {
  if (count < CLOSE_OK.length) return false;
  return CLOSE_OK.every((byte, i) => bytes[count - CLOSE_OK.length + i] === byte);
}
