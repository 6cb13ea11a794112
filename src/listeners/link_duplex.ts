import { Buffer } from "node:buffer";
import { Duplex } from "node:stream";
import type { ByteLink } from "./byte_link.ts";
import { askedFragmentBytes, HandshakeCutter, missingOfRecord } from "./tls_fragments.ts";
import { handshakeTurns } from "./turns.ts";

/** A link that waits for its peer holds a buffer of this size; it grows after a read that filled it. */
const SMALLEST_BYTES = 512;
const LARGEST_BYTES = 16 * 1024;

/**
 * A link as the stream that node:tls is put upon.
 *
 * It reads only on demand: the TLS layer of this runtime goes on asking for bytes when nobody reads what
 * it made of them (70 MB of one client's in its own memory, measured), so the demand comes from above it.
 *
 * While the handshake goes on, what was read is handed up in a turn of its own.
 */
export class LinkDuplex extends Duplex {
  #size = SMALLEST_BYTES;
  #asked = false;
  #demand = true;
  #reading = false;
  #shakingHands = true;
  #first: Buffer | undefined;
  #cutter: HandshakeCutter | undefined;
  /** Plain bytes that the peer takes in one record; undefined where it has not said. */
  fragmentBytes: number | undefined;
  /** Bytes read since whoever reads above set it to 0. */
  arriving = 0;

  constructor(private readonly link: ByteLink) {
    super({ readableHighWaterMark: LARGEST_BYTES, writableHighWaterMark: LARGEST_BYTES });
  }

  /** Whether bytes are wanted; at first, for the handshake, they are. It is over when this is set. */
  set demand(wanted: boolean) {
    this.#shakingHands = false;
    this.#demand = wanted;
    if (wanted) this.#pull();
  }

  /** Waits until the peer has said hello, which the first read then brings; false when it left. */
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
    this.link.write(this.#cutter?.cut(bytes) ?? bytes).then(() => done(), done);
  }

  /** The runtime destroys the stream of a failed handshake first and writes its alert afterwards. */
  override destroy(error?: Error): this {
    if (!this.#shakingHands) return super.destroy(error);
    setImmediate(() => super.destroy(error));
    return this;
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.link.close();
    done(error);
  }

  async #pull(): Promise<void> {
    if (!this.#asked || !this.#demand || this.#reading) return;
    this.#asked = false;
    const first = this.#first;
    if (first !== undefined) {
      // In the turn in which the server took this stream.
      this.#first = undefined;
      this.push(first);
      return;
    }
    this.#reading = true;
    const bytes = new Uint8Array(this.#size);
    const count = await this.link.read(bytes);
    this.#reading = false;
    if (this.destroyed) return;
    if (count === null) {
      this.push(null);
      return;
    }
    this.arriving += count;
    if (count === this.#size) this.#size = Math.min(this.#size * 4, LARGEST_BYTES);
    else if (count * 16 < this.#size) this.#size = Math.max(SMALLEST_BYTES, this.#size / 4);
    const read = Buffer.from(bytes.buffer, 0, count);
    if (this.#shakingHands) await handshakeTurns.run(() => this.destroyed || this.push(read));
    else this.push(read);
  }
}
