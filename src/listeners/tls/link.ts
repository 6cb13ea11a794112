import { Buffer } from "node:buffer";
import type { TLSSocket } from "node:tls";
import type { ByteLink } from "../byte_link.ts";
import type { LinkDuplex } from "./link_duplex.ts";
import { freeEncryptedBlocks, LARGE_BYTES } from "./buffers.ts";

/** The time allowed for sending close_notify before the socket is closed anyway. */
const GOODBYE_MS = 1_000;

export class TlsLink implements ByteLink {
  /** Decrypted bytes that the caller has yet to read. They come from one read of the socket. */
  #rest: Uint8Array | undefined;
  #ended = false;
  #closed = false;
  /** Set at the first large write, because small writes leave nothing to free. */
  #freesBlocks = false;
  /** The buffer and the callback of the pending read. */
  #into: Uint8Array | undefined;
  #wake: ((count: number | null) => void) | undefined;

  constructor(private readonly socket: TLSSocket, private readonly below: LinkDuplex) {
    below.demand = false;
    const end = () => {
      this.#ended = true;
      this.#notify();
    };
    socket.on("data", (bytes: Uint8Array) => {
      if (this.#closed) return;
      this.#rest = this.#rest === undefined ? bytes : Buffer.concat([this.#rest, bytes]);
      this.#notify();
    });
    socket.on("end", end);
    socket.on("close", end);
    below.on("close", end);
    // Reads and writes report the error. Without an error listener, the process would crash.
    socket.on("error", end);
  }

  // Not async, because what waits for a device's next packet outlives V8's young generation.
  read(buffer: Uint8Array): Promise<number | null> {
    if (this.#rest !== undefined || this.#ended || this.#closed) {
      return Promise.resolve(this.#take(buffer));
    }
    return new Promise((resolve) => {
      this.#into = buffer;
      this.#wake = resolve;
      this.below.demand = true;
    });
  }

  #take(buffer: Uint8Array): number | null {
    const bytes = this.#rest;
    if (bytes === undefined) return null;
    const fits = bytes.length <= buffer.length;
    buffer.set(fits ? bytes : bytes.subarray(0, buffer.length));
    this.#rest = fits ? undefined : bytes.subarray(buffer.length);
    this.below.arriving = 0;
    return Math.min(bytes.length, buffer.length);
  }

  get arriving(): number {
    return this.below.arriving;
  }

  write(bytes: Uint8Array): Promise<void> {
    const { fragmentBytes } = this.below;
    if (bytes.length === 0) return Promise.resolve();
    return fragmentBytes === undefined
      ? this.#write(bytes)
      : this.#writeShort(bytes, fragmentBytes);
  }

  /** Deno sends each short write as one TLS record. */
  async #writeShort(bytes: Uint8Array, step: number): Promise<void> {
    for (let at = 0; at < bytes.length; at += step) {
      await this.#write(bytes.subarray(at, at + step));
    }
  }

  #write(bytes: Uint8Array): Promise<void> {
    if (bytes.length >= LARGE_BYTES && !this.#freesBlocks) {
      this.#freesBlocks = true;
      freeEncryptedBlocks(this.socket);
    }
    return new Promise((resolve, reject) => {
      const settle = (error?: Error | null) => {
        // The TLS layer still accepts writes for a while after the underlying socket has closed.
        if (error || this.#gone) reject(error ?? new Error("the connection is closed"));
        else resolve();
      };
      if (this.#gone) settle();
      else this.socket.write(bytes, settle);
    });
  }

  get #gone(): boolean {
    return this.#closed || this.socket.destroyed || this.below.destroyed;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#rest = undefined;
    this.#notify();
    // A peer that has not accepted the earlier output would not accept close_notify either.
    if (this.socket.destroyed || this.below.destroyed || this.socket.writableLength > 0) {
      this.socket.destroy();
      this.below.destroy();
      return;
    }
    const timer = setTimeout(() => this.below.destroy(), GOODBYE_MS);
    this.below.once("close", () => clearTimeout(timer));
    // Deno may call back before it has written close_notify, so keep the socket for one more
    // event-loop turn.
    this.socket.end(() => setImmediate(() => this.socket.destroy()));
  }

  #notify(): void {
    const wake = this.#wake;
    if (wake === undefined) return;
    this.below.demand = false;
    wake(this.#take(this.#into!));
    this.#wake = this.#into = undefined;
  }
}
