import { Buffer } from "node:buffer";
import { Duplex } from "node:stream";
import type { ByteLink } from "../byte_link.ts";
import { freeIfLarge } from "./buffers.ts";
import { askedFragmentBytes, HandshakeCutter, missingOfRecord } from "./fragments.ts";
import { handshakeDutyCycle } from "./duty_cycle.ts";

/** Small, so that idle connections use little memory. The buffer grows when a read fills it. */
const SMALLEST_BYTES = 512;
const LARGEST_BYTES = 16 * 1024;

/**
 * Wraps a socket in a Node.js Duplex stream, so that node:tls can run TLS over it.
 *
 * The wrapper adds backpressure: it reads from the socket only while the broker wants decrypted
 * bytes. Deno's TLS alone keeps reading even when nobody consumes the result (70 MB were measured
 * for one client).
 *
 * During the handshake, each block of received bytes is passed to TLS in a separate event-loop
 * turn.
 */
export class LinkDuplex extends Duplex {
  #size = SMALLEST_BYTES;
  #buffer: Buffer | undefined;
  #asked = false;
  #demand = true;
  #reading = false;
  #shakingHands = true;
  #first: Buffer | undefined;
  #cutter: HandshakeCutter | undefined;
  /**
   * The client's limit on the plaintext of a record (RFC 6066), or undefined if it requested none.
   */
  fragmentBytes: number | undefined;
  /**
   * The number of encrypted bytes received since the broker last read decrypted bytes. It shows
   * that a slow client is still sending an incomplete TLS record.
   */
  arriving = 0;

  constructor(private readonly link: ByteLink) {
    super({ readableHighWaterMark: LARGEST_BYTES, writableHighWaterMark: LARGEST_BYTES });
  }

  /**
   * Set to false to pause reading from the socket, and to true to resume. Set it only after the TLS
   * handshake has finished, because this class takes the first assignment to mean that the
   * handshake is over. During the handshake, reading is never paused.
   */
  set demand(wanted: boolean) {
    this.#shakingHands = false;
    this.#demand = wanted;
    if (wanted) this.#pull();
  }

  /**
   * Waits for the TLS ClientHello, and keeps its bytes for the TLS server to read. Returns false if
   * the client disconnects first.
   */
  async opened(): Promise<boolean> {
    let bytes = Buffer.alloc(this.#size);
    let have = 0;
    for (let missing = 1; missing > 0; missing = missingOfRecord(bytes.subarray(0, have))) {
      if (have === bytes.length) bytes = Buffer.concat([bytes], have + missing);
      const count = await this.link.read(bytes.subarray(have));
      if (count === null) return false;
      have += count;
    }
    this.#first = bytes.subarray(0, have);
    this.fragmentBytes = askedFragmentBytes(this.#first);
    if (this.fragmentBytes !== undefined) this.#cutter = new HandshakeCutter(this.fragmentBytes);
    return true;
  }

  override _read(): void {
    this.#asked = true;
    this.#pull();
  }

  override _write(
    bytes: Uint8Array,
    _encoding: string,
    done: (error?: Error | null) => void,
  ): void {
    this.link.write(this.#cutter?.cut(bytes) ?? bytes).then(() => {
      done();
      freeIfLarge(bytes);
    }, done);
  }

  /**
   * Destroys the stream. During a TLS handshake, this waits one event-loop turn so that the TLS
   * alert can still be sent. Deno writes the alert only after it has called this method.
   */
  override destroy(error?: Error): this {
    if (!this.#shakingHands) return super.destroy(error);
    setImmediate(() => super.destroy(error));
    return this;
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.link.close();
    done(error);
  }

  #pull(): void {
    if (!this.#asked || !this.#demand || this.#reading) return;
    this.#asked = false;
    const first = this.#first;
    if (first !== undefined) {
      // Pass on the ClientHello in the same event-loop turn in which the TLS server received this
      // stream.
      this.#first = undefined;
      this.push(first);
      return;
    }
    this.#reading = true;
    // The TLS layer has copied what is no longer in the stream's queue.
    if (this.#buffer?.length !== this.#size || this.readableLength > 0) {
      this.#buffer = Buffer.alloc(this.#size);
    }
    this.link.read(this.#buffer).then(this.#filled);
  }

  readonly #filled = (count: number | null): void => {
    this.#reading = false;
    if (this.destroyed) return;
    if (count === null) return void this.push(null);
    this.arriving += count;
    if (count === this.#size) this.#size = Math.min(this.#size * 4, LARGEST_BYTES);
    else if (count * 16 < this.#size) this.#size = Math.max(SMALLEST_BYTES, this.#size / 4);
    const read = this.#buffer!.subarray(0, count);
    if (this.#shakingHands) void handshakeDutyCycle.run(() => this.destroyed || this.push(read));
    else this.push(read);
  };
}
