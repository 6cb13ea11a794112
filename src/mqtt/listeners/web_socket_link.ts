import type { ByteLink } from "../../listeners/byte_link.ts";
import { endsWithin } from "../../platform/async/waiting.ts";
import { sharedPages } from "../../platform/page_pool.ts";
import {
  FIN,
  frame,
  LONGEST_HEADER_BYTES,
  MASKED,
  OPCODE_BINARY,
  OPCODE_CLOSE,
  OPCODE_CONTINUATION,
  OPCODE_PING,
  OPCODE_PONG,
  OPCODE_TEXT,
  PacketFramer,
} from "./web_socket_frames.ts";

const RESERVED = 0x70;
const LONGEST_CONTROL_BYTES = 125;

/** Close codes (RFC 6455 section 7.4.1). */
const NORMAL_CLOSURE = 1000;
const PROTOCOL_ERROR = 1002;
const UNSUPPORTED_DATA = 1003;

/** The time allowed for the close frames before the socket is closed anyway. */
const GOODBYE_MS = 1_000;
const DISCARDED_BYTES = 1_024;

/**
 * Turns a WebSocket connection (RFC 6455) into a plain byte stream for MQTT. It works as server or
 * as client.
 *
 * MQTT ignores WebSocket message and frame boundaries (MQTT 5, section 6). Payload bytes are
 * therefore passed on as they arrive, and a long message needs no extra memory. A server sends
 * one frame for each packet, through `framing`, and a client one for each write.
 *
 * A text frame or a protocol violation closes the connection. A frame with a reserved bit set is a
 * violation, because compression is never negotiated.
 */
export class WebSocketLink implements ByteLink {
  readonly framing: PacketFramer | undefined;
  /** Bytes that arrived together with the HTTP headers and have not been read yet. */
  #rest: Uint8Array | undefined;
  readonly #header = new Uint8Array(LONGEST_HEADER_BYTES);
  #headerHave = 0;
  #headerNeeds = 2;
  #opcode = 0;
  /** The number of payload bytes of the current frame that have not arrived yet. */
  #remaining = 0;
  #maskAt = 0;
  /** True between the first and the last frame of a fragmented message. */
  #inMessage = false;
  #control: Uint8Array | undefined;
  #controlHave = 0;
  #writing: Promise<void> | undefined;
  /** The answer to the latest ping waits here until a write ends between two frames. */
  #pong: Uint8Array | undefined;
  #onPong: (() => void) | undefined;
  #closing = false;
  #input: "idle" | "reading" | "ended" = "idle";
  /** Set once `farewell` has sent the close frame. It is resolved when the input ends. */
  #farewell: PromiseWithResolvers<void> | undefined;

  /**
   * @param rest the bytes that arrived after the HTTP headers
   * @param onRefused called once if the peer violates the WebSocket protocol
   * @param fromNode whether the peer seems to be a program on Node.js
   */
  constructor(
    private readonly link: ByteLink,
    rest: Uint8Array,
    private readonly onRefused: () => void = () => {},
    private readonly side: "server" | "client" = "server",
    readonly fromNode = false,
  ) {
    if (rest.length > 0) this.#rest = rest;
    if (side === "server") this.framing = new PacketFramer();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    if (this.#input !== "idle") return null;
    this.#input = "reading";
    while (!this.#closing) {
      const count = await this.#fill(buffer);
      if (count === null) break;
      const payload = this.#unframe(buffer, count);
      if (payload === 0 || this.#farewell !== undefined) continue;
      this.#input = "idle";
      return payload;
    }
    this.#input = "ended";
    this.#farewell?.resolve();
    return null;
  }

  get arriving(): number | undefined {
    return this.link.arriving;
  }

  async #fill(buffer: Uint8Array): Promise<number | null> {
    const rest = this.#rest;
    if (rest === undefined) return await this.link.read(buffer);
    const count = Math.min(rest.length, buffer.length);
    buffer.set(rest.subarray(0, count));
    this.#rest = count < rest.length ? rest.subarray(count) : undefined;
    return count;
  }

  /**
   * Removes the framing from the first `count` bytes of `buffer`, in place. Returns the number of
   * payload bytes that remain.
   */
  #unframe(buffer: Uint8Array, count: number): number {
    let payload = 0;
    for (let at = 0; at < count && !this.#closing;) {
      if (this.#headerHave < this.#headerNeeds) {
        this.#header[this.#headerHave++] = buffer[at++];
        if (this.#headerHave === 2) this.#begin();
        if (this.#headerHave === this.#headerNeeds && !this.#closing) this.#headerRead();
        continue;
      }
      const length = Math.min(this.#remaining, count - at);
      const control = this.#control;
      if (control === undefined) {
        this.#unmask(buffer, at, length, buffer, payload);
        payload += length;
      } else {
        this.#unmask(buffer, at, length, control, this.#controlHave);
        this.#controlHave += length;
      }
      at += length;
      this.#remaining -= length;
      if (this.#remaining === 0) this.#frameRead();
    }
    return payload;
  }

  #unmask(from: Uint8Array, at: number, length: number, to: Uint8Array, toAt: number): void {
    if (this.side === "client") return to.set(from.subarray(at, at + length), toAt);
    const header = this.#header;
    const mask = this.#headerNeeds - 4;
    let phase = this.#maskAt;
    for (let i = 0; i < length; i++) to[toAt + i] = from[at + i] ^ header[mask + (phase++ & 3)];
    this.#maskAt = phase & 3;
  }

  /**
   * Validates the first two bytes of a frame header and computes the header's full length from
   * them.
   */
  #begin(): void {
    const first = this.#header[0];
    const second = this.#header[1];
    const length = second & 0x7f;
    this.#opcode = first & 0x0f;
    const final = (first & FIN) !== 0;
    const known = this.#opcode <= OPCODE_BINARY ||
      (this.#opcode >= OPCODE_CLOSE && this.#opcode <= OPCODE_PONG);
    const masked = (second & MASKED) !== 0;
    if (!known || (first & RESERVED) !== 0 || masked !== (this.side === "server")) {
      return this.#refuse(PROTOCOL_ERROR);
    }
    if (this.#opcode === OPCODE_TEXT) return this.#refuse(UNSUPPORTED_DATA);
    if (this.#opcode >= OPCODE_CLOSE) {
      if (!final || length > LONGEST_CONTROL_BYTES) return this.#refuse(PROTOCOL_ERROR);
    } else {
      if ((this.#opcode === OPCODE_CONTINUATION) !== this.#inMessage) {
        return this.#refuse(PROTOCOL_ERROR);
      }
      this.#inMessage = !final;
    }
    this.#headerNeeds = 2 + (length === 126 ? 2 : length === 127 ? 8 : 0) + (masked ? 4 : 0);
  }

  #headerRead(): void {
    const header = this.#header;
    const length = header[1] & 0x7f;
    this.#maskAt = 0;
    if (length < 126) this.#remaining = length;
    else if (length === 126) {
      this.#remaining = header[2] << 8 | header[3];
      if (this.#remaining < 126) return this.#refuse(PROTOCOL_ERROR);
    } else {
      const long = new DataView(header.buffer).getBigUint64(2);
      if (long < 0x1_0000n || long >= 1n << 53n) return this.#refuse(PROTOCOL_ERROR);
      this.#remaining = Number(long);
    }
    if (this.#opcode >= OPCODE_CLOSE) {
      this.#control = new Uint8Array(this.#remaining);
      this.#controlHave = 0;
    }
    if (this.#remaining === 0) this.#frameRead();
  }

  #frameRead(): void {
    this.#headerHave = 0;
    this.#headerNeeds = 2;
    const control = this.#control;
    this.#control = undefined;
    if (control === undefined) return;
    if (this.#opcode === OPCODE_PING) this.#answerPing(control);
    else if (this.#opcode === OPCODE_CLOSE) this.#end(closeCode(control));
    else this.#onPong?.();
  }

  /** Call it only between two packets. Not every MQTT library copes with a ping. */
  async ping(onPong: () => void): Promise<void> {
    this.#onPong = onPong;
    // A write error can be ignored here, because the reader also sees that the peer is gone.
    await this.write(frame("server", OPCODE_PING, new Uint8Array())).catch(() => {});
  }

  /**
   * Only the latest ping needs a reply (RFC 6455, section 5.5.3), so at most one pong is queued.
   */
  #answerPing(payload: Uint8Array): void {
    if (this.#farewell !== undefined) return;
    const pong = frame(this.side, OPCODE_PONG, payload);
    if (this.#writing !== undefined || this.framing?.insideFrame) this.#pong = pong;
    // A write error can be ignored here, because the reader also sees that the peer is gone.
    else this.#send(pong).catch(() => {});
  }

  async write(bytes: Uint8Array): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
    if (this.#closing || this.#farewell !== undefined) throw new Error("the connection is closed");
    if (this.framing !== undefined) {
      this.framing.pass(bytes);
      return await this.#send(bytes);
    }
    // A new buffer for each piece of a large message would leave the whole message as garbage.
    const page = sharedPages.take(LONGEST_HEADER_BYTES + bytes.length);
    await this.#send(frame(this.side, OPCODE_BINARY, bytes, page));
    sharedPages.giveBack(page);
  }

  /**
   * Writes frames, and then any pong that was queued meanwhile. No other write may be in progress.
   */
  #send(bytes: Uint8Array): Promise<void> {
    const writing = this.#sendAll(bytes).finally(() => {
      if (this.#writing === settled) this.#writing = undefined;
    });
    const settled = writing.catch(() => {});
    this.#writing = settled;
    return writing;
  }

  async #sendAll(bytes: Uint8Array): Promise<void> {
    await this.link.write(bytes);
    if (this.framing?.insideFrame) return;
    for (let pong = this.#pong; pong !== undefined; pong = this.#pong) {
      this.#pong = undefined;
      await this.link.write(pong);
    }
  }

  /**
   * Sends the close frame and awaits the peer's. A closed socket would answer a late packet with a
   * reset, and Paho for Python 1 dies instead of reconnecting if its own close frame then fails.
   */
  async farewell(): Promise<void> {
    if (this.#closing || this.#input === "ended" || !this.#maySendClose) return;
    const { promise, resolve } = this.#farewell = Promise.withResolvers();
    this.link.write(this.#closeFrame(NORMAL_CLOSURE)).catch(() => resolve());
    // This does nothing if the caller has a read pending.
    void this.read(new Uint8Array(DISCARDED_BYTES));
    await endsWithin(promise, GOODBYE_MS);
  }

  /**
   * A peer that has not accepted the previous write would not accept a close frame either. Inside
   * another frame, it would take the close frame for part of a message.
   */
  get #maySendClose(): boolean {
    return this.#farewell === undefined && this.#writing === undefined &&
      !this.framing?.insideFrame;
  }

  #closeFrame(code: number): Uint8Array {
    return frame(this.side, OPCODE_CLOSE, Uint8Array.of(code >> 8, code & 0xff));
  }

  close(): void {
    this.#end(NORMAL_CLOSURE);
  }

  #refuse(code: number): void {
    // Paho for Python does not mask its answer to our close frame.
    if (!this.#closing && this.#farewell === undefined) this.onRefused();
    this.#end(code);
  }

  /** It is safe to call more than once. */
  #end(code: number): void {
    if (this.#closing) return;
    this.#closing = true;
    this.#rest = undefined;
    if (!this.#maySendClose) return this.link.close();
    const timer = setTimeout(() => this.link.close(), GOODBYE_MS);
    this.link.write(this.#closeFrame(code)).catch(() => {}).finally(() => {
      clearTimeout(timer);
      this.link.close();
    });
  }
}

/** It echoes the peer's code if that code is valid. */
function closeCode(payload: Uint8Array): number {
  if (payload.length === 0) return NORMAL_CLOSURE;
  if (payload.length === 1) return PROTOCOL_ERROR;
  const code = payload[0] << 8 | payload[1];
  const lawful =
    (code >= 1000 && code <= 1014 && code !== 1004 && code !== 1005 && code !== 1006) ||
    (code >= 3000 && code <= 4999);
  return lawful ? code : PROTOCOL_ERROR;
}
