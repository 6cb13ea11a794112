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
  /**
   * Restarts the heartbeat timeout. It is called when bytes arrive from the client, and when the
   * broker resumes reading after a pause.
   */
  heard(): void;
  /**
   * Counts the bytes of one socket read. Returns a promise if decoding must wait because memory is
   * short.
   */
  countRead(bytes: number): Promise<void> | undefined;
  /** Called when reading pauses, so that the heartbeat timeout can be suspended. */
  resting(): void;
  /**
   * Applies backpressure between frames. Returns a promise if decoding must pause, or undefined if
   * it may continue. The read loop calls this function again after each pause.
   */
  beforeNextFrame(): Promise<void> | undefined;
  /**
   * Called when the connection resumes decoding frames after a pause. If a basic.publish had to
   * wait during the pause, it is processed now.
   */
  goOn(): void;
  /**
   * Applies backpressure between socket reads. Returns a promise if reading must pause, or
   * undefined if it may continue. The read loop calls this function again after each pause.
   */
  beforeNextRead(): Promise<void> | undefined;
  /**
   * Called when the client has sent a malformed frame. The rest of the input cannot be split into
   * frames after that.
   */
  undecodable(fault: WireFault): void;
  wrongProtocol(): void;
  /**
   * Called when the client sends connection.close-ok after a malformed frame. Normal decoding has
   * stopped by then, so this frame has its own callback.
   */
  closeOk(): void;
}

/**
 * The read loop of one AMQP connection. It reads from the socket and decodes the frames without
 * copying them. It reads again only when all frames of the last read are handled and backpressure
 * allows it.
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
      const rest = reading.countRead(count);
      if (rest !== undefined) {
        reading.resting();
        await rest;
        if (reading.ended) return;
      }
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
 * The bytes of a connection.close-ok frame. After a malformed frame the broker can no longer decode
 * the input. It then detects the client's close-ok by comparing the end of each read with these
 * bytes.
 */
const CLOSE_OK = Uint8Array.of(1, 0, 0, 0, 0, 0, 4, 0, 10, 0, 51, FRAME_END);

function endsWithCloseOk(bytes: Uint8Array, count: number): boolean {
  if (count < CLOSE_OK.length) return false;
  return CLOSE_OK.every((byte, i) => bytes[count - CLOSE_OK.length + i] === byte);
}
